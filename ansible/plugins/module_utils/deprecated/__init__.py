"""The code of release 0.3 behind the deprecated modules. Nothing else may use it, and it gets no new features.

These modules cannot call the planner in lib/. They also run on nodes with 0.3, and on machines without the package.
"""
