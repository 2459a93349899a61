"""Install the modules and the kc- commands: for debian/rules, and for `pip install -e '.[test]'`."""

import re
from glob import glob
from pathlib import Path

from setuptools import find_packages, setup

entry = re.match(r"kisscluster \(([^)]+)\)", Path("debian/changelog").read_text(encoding="utf-8"))
assert entry, "debian/changelog does not begin with kisscluster (VERSION)"

TEST_LIBRARIES = ["greenlet", "hypothesis", "prometheus-client", "psycopg2-binary", "pytest", "pytest-xdist"]
pinned = Path("tests/packages/pypi")  # the package is built without tests/
linters = re.findall(r"^\w.*", pinned.read_text(encoding="utf-8"), re.M) if pinned.exists() else []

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
    extras_require={"test": [*TEST_LIBRARIES, *linters]},
    python_requires=">=3.11",
)
