"""Installed kernels with each kind of DRBD. A module's file has the text that modinfo(8) prints for it."""

from pathlib import Path

PARAMETER, TRANSPORT, WITHOUT = "9 by its parameter", "9 by its transport", "none"
# With what each has in place of DRBD 8.4
KERNELS = {"8.4.11": "", "9.3.3": "DRBD 9.3.3", PARAMETER: "DRBD 9", TRANSPORT: "DRBD 9", WITHOUT: "no DRBD"}
FOLDER = "kernel/drivers/block/drbd"
MODINFO = """\
#!/bin/sh
release=$(uname -r) show=cat
while getopts k:F: option; do test $option = k && release=$OPTARG || show="sed -n s/^$OPTARG:[[:space:]]*//p"; done
shift $((OPTIND - 1))
for file; do
    test -f "$file" || file={root}/lib/modules/$release/{folder}/$file.ko.xz
    test -f "$file" || {{ echo "modinfo: ERROR: Module drbd not found." >&2; exit 1; }}
    {{ echo "filename:       $file"; cat "$file"; }} | $show
done
"""


def add_modinfo(folder: Path, root: Path) -> None:
    (folder / "modinfo").write_text(MODINFO.format(root=root, folder=FOLDER))
    (folder / "modinfo").chmod(0o755)


def install(root: Path, release: str, kind: str) -> None:
    version = "8.4.11" if kind in (PARAMETER, TRANSPORT) else kind
    text = f"version:        {version}\nsrcversion:     8A6ECBB384627AB4D9C4760\nparm:           proc_details:int\n"
    text += "parm:           protocol_version_min:drbd_protocol_version\n" if kind == PARAMETER else ""
    names = {WITHOUT: [], TRANSPORT: ["drbd", "drbd_transport_tcp"]}.get(kind, ["drbd"])
    modules = root / "lib/modules" / release
    (modules / FOLDER).mkdir(parents=True)
    for name in names:
        (modules / FOLDER / f"{name}.ko.xz").write_text(text)
    (modules / "modules.dep").write_text("".join(f"{FOLDER}/{name}.ko.xz:\n" for name in names))
    (root / "boot").mkdir(exist_ok=True)
    (root / f"boot/vmlinuz-{release}").touch()
