"""The CPU features of this machine's KVM."""

from __future__ import annotations

import json
import subprocess

import pytest

from kisscluster.base.cpu_model import ARCH_CAPABILITIES, PROTECTIONS
from kisscluster.hypervisor.kvm_cpu import supported_features
from tests.unit.hypervisor.machine import assert_qemu_starts, needs_qemu


@needs_qemu
@pytest.mark.skipif(supported_features() is None, reason="no KVM")
def test_cpu_model_and_security_flags_read_from_kvm_equal_those_that_qemu_reports() -> None:
    shown = supported_features()
    assert shown
    kvm = ["qemu-system-x86_64", "-machine", "none,accel=kvm", "-nodefaults", "-display", "none", "-qmp", "stdio"]
    question = {"execute": "query-cpu-model-expansion", "arguments": {"type": "full", "model": {"name": "host"}}}
    commands = f'{{"execute": "qmp_capabilities"}} {json.dumps(question)} {{"execute": "quit"}}'
    answers = map(json.loads, subprocess.run(kvm, input=commands, capture_output=True, text=True).stdout.splitlines())
    host = next(answer["return"]["model"]["props"] for answer in answers if "model" in answer.get("return", {}))
    names = [name for name in PROTECTIONS if host[name]]
    if not host["vendor"].startswith("GenuineIntel"):
        names = [name for name in names if PROTECTIONS[name][0] != ARCH_CAPABILITIES]
    identity = [f"{key}={host[key]}" for key in ("family", "model", "stepping")]
    assert shown.words == [*identity, *(f"{name}=on" for name in names)]
    assert_qemu_starts(["-machine", "none,accel=kvm", "-nodefaults", "-display", "none"])
    assert_qemu_starts([*"-machine pc-q35-7.2,accel=kvm -nodefaults -display none -cpu".split(),
             ",".join(["qemu64", "pni=off", "enforce", *shown.words])])
