"""Install the modules and the kc- commands; debian/rules is the only caller."""

import re
from glob import glob
from pathlib import Path

from setuptools import find_packages, setup

entry = re.match(r"kisscluster \(([^)]+)\)", Path("debian/changelog").read_text(encoding="utf-8"))
assert entry, "debian/changelog does not begin with kisscluster (VERSION)"

setup(
    name="kisscluster",
    version=entry[1],
    description="High availability for KVM guests on two machines",
    long_description=Path("README.md").read_text(encoding="utf-8"),
    long_description_content_type="text/markdown",
    author="KISScluster maintainers",
    license="GPL-2.0-or-later",
    keywords=["high availability", "failover", "KVM", "QEMU", "DRBD"],
    classifiers=[
        "Environment :: Console",
        "Intended Audience :: System Administrators",
        "Operating System :: POSIX :: Linux",
        "Programming Language :: Python :: 3 :: Only",
        "Topic :: System :: Clustering",
    ],
    package_dir={"": "lib"},
    packages=find_packages("lib"),
    scripts=sorted(glob("bin/kc-*")),
    install_requires=["configobj", "icmplib", "PyYAML"],
    python_requires=">=3.11",
)
