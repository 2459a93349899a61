"""Hypothesis gets no time limits, because it would take a busy machine for a slow test."""

from hypothesis import HealthCheck, settings

settings.register_profile("on any machine", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("on any machine")
