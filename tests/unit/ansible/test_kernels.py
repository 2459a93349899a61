"""The playbooks accept only kernels with DRBD 8.4, and the upgrade removes old ones."""

import os
import re
import shlex
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType
from unittest import mock

import pytest
import yaml
from jinja2.nativetypes import NativeEnvironment

from tests.lab import kernel_modules
from tests.lab.kernel_modules import KERNELS
from tests.lint.project import ROOT

RUNS, NEW = os.uname().release, "98.12.107+deb13-amd64"


@pytest.fixture
def jinja():
    plugins, jinja = ModuleType("plugins"), NativeEnvironment()
    plugins.__path__ = [str(ROOT / "ansible/plugins")]
    jinja.tests["match"] = lambda text, form: bool(re.match(form, text))
    with mock.patch.dict(sys.modules, plugins=plugins):
        for file in ROOT.glob("ansible/plugins/filter/*.py"):
            filters = import_module(f"plugins.filter.{file.stem}").FilterModule().filters()
            jinja.filters |= {f"kisscluster.pair.{name}": function for name, function in filters.items()}
    return jinja


def tasks(role: str, file: str) -> list:
    return yaml.safe_load((ROOT / f"ansible/roles/{role}/tasks/{file}.yml").read_text())


def refusal(jinja, root: Path, role: str, file: str) -> str:
    """Run the task that gets the DRBD version, and the check that follows it."""
    (root / "bin").mkdir()
    kernel_modules.add_modinfo(root / "bin", root)
    all_tasks = tasks(role, file)
    place = next(place for place, task in enumerate(all_tasks) if re.match("Get .*DRBD version", task["name"]))
    get, check = all_tasks[place], all_tasks[place + 1]["ansible.builtin.assert"]
    facts = {"upgrade_kernels": [f"linux-image-{NEW}"], "inventory_hostname": "node1"}
    script = jinja.from_string(get.get("ansible.builtin.shell") or get["ansible.builtin.command"]).render(facts)
    script = re.sub("/boot|/lib/modules|/var/cache/apt/archives", rf"{root}\g<0>", script)
    done = subprocess.run(["bash", "-c", script], env={"PATH": f"{root}/bin:/usr/bin:/bin"}, text=True,
                          stdout=subprocess.PIPE, check=get.get("failed_when") is not False)
    facts[get["register"]] = {"stdout": done.stdout.strip(), "stdout_lines": done.stdout.splitlines()}
    message = jinja.from_string(check["fail_msg"]).render(facts)  # Ansible renders it in any case
    return "" if jinja.compile_expression(check["that"])(**facts) else message


@pytest.mark.parametrize(("kind", "lack"), KERNELS.items())
def test_installation_refuses_a_running_kernel_without_drbd_8_4(jinja, tmp_path, kind, lack):
    kernel_modules.install(tmp_path, RUNS, kind)
    message = refusal(jinja, tmp_path, "kisscluster", "check_kernel")
    assert f"found {lack}." in message if lack else not message


@pytest.mark.parametrize(("kind", "lack"), KERNELS.items())
def test_upgrade_refuses_an_installed_kernel_without_drbd_8_4(jinja, tmp_path, kind, lack):
    kernel_modules.install(tmp_path, "98.9.1+deb13-amd64", "8.4.11")
    kernel_modules.install(tmp_path, NEW, kind)
    message = refusal(jinja, tmp_path, "upgrade", "check")
    assert f"which has {lack}:" in message and f"apt remove linux-image-{NEW} " in message if lack else not message


def test_upgrade_accepts_a_node_without_a_kernel_of_its_own(jinja, tmp_path):
    (tmp_path / "boot").mkdir()
    assert not refusal(jinja, tmp_path, "upgrade", "check")


@pytest.mark.parametrize(("kind", "lack"), KERNELS.items())
def test_upgrade_refuses_a_downloaded_kernel_without_drbd_8_4(jinja, tmp_path, kind, lack):
    tree, archives = tmp_path / "deb", tmp_path / "var/cache/apt/archives"
    kernel_modules.install(tree, NEW, kind)
    for folder in (tree / "DEBIAN", archives):
        folder.mkdir(parents=True)
    (tree / "DEBIAN/control").write_text(entry(f"linux-image-{NEW}", 1, "Description: x\n"))
    subprocess.run(["dpkg-deb", "--build", tree, archives / f"linux-image-{NEW}_1_all.deb"], check=True)
    message = refusal(jinja, tmp_path, "upgrade", "download")
    assert f"has {lack}:" in message if lack else not message


def entry(name: str, version: int, more: str = "") -> str:
    return f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: x <x@example>\n{more}\n"


def test_upgrade_removes_old_kernels_but_neither_the_running_one_nor_other_packages(tmp_path):
    """The real apt simulates the role's command. The running kernel is the oldest, as if only it had DRBD 8.4."""
    old = [f"linux-image-{release}" for release in (RUNS, *(f"98.1.0-{number}-amd64" for number in range(7)))]
    there, file = "Status: install ok installed\n", "Filename: a.deb\nSize: 1\n"
    unused = [*old, "qemu-utils"]
    files = {
        "status": "".join(entry(name, version, there) for version, name in enumerate(unused, 1))
        + entry("linux-image-amd64", 1, f"{there}Depends: {old[-1]}\n"),
        "var/lib/apt/extended_states": "".join(f"Package: {name}\nAuto-Installed: 1\n\n" for name in unused),
        "source/Packages": entry(f"linux-image-{NEW}", 99, file)
        + entry("linux-image-amd64", 99, f"{file}Depends: linux-image-{NEW}\n"),
        "etc/apt/sources.list": f"deb [trusted=yes] file:{tmp_path}/source ./\n",
        "etc/apt/apt.conf.d/01autoremove": Path("/etc/apt/apt.conf.d/01autoremove").read_text(),
        "apt.conf": f'Dir "{tmp_path}"; Dir::State::status "{tmp_path}/status"; APT::Sandbox::User "root";\n',
        "var/lib/apt/lists/partial/.keep": "", "var/cache/apt/archives/partial/.keep": "",
    }
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    line = re.sub("{{.*?}}", "", tasks("upgrade", "packages")[0]["ansible.builtin.command"])
    for command in (["apt-get", "update"], [*shlex.split(line), "--simulate"]):
        done = subprocess.run(command, env={**os.environ, "APT_CONFIG": f"{tmp_path}/apt.conf"}, text=True,
                              stdout=subprocess.PIPE, check=True)
    kept = set(unused) - set(re.findall(r"^Remv (\S+)", done.stdout, re.M))
    assert f"Inst linux-image-{NEW}" in done.stdout and kept == {old[0], old[-1], "qemu-utils"}
