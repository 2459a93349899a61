"""A renamed guest keeps its limits."""

from tests.unit.configure.model import Pair

SETTINGS = {"system.control/kc-vm@{0}.service.d/50-CPUQuota.conf": "CPUQuota=150%",
            "system.control/kc-vm@{0}.service.d/50-IOWriteIOPSMax.conf": "IOWriteIOPSMax=/dev/drbd/by-res/{0}/1 2000",
            "system/kc-vm@{0}.service.d/override.conf": "CPUAffinity=4-7",
            "system/kc-vm@mail2.service.d/override.conf": "CPUAffinity=1"}


def test_settings_of_the_unit_follow_a_rename_on_both_nodes(pair: Pair) -> None:
    pair.define("mail")
    pair.apply()
    for node in pair.nodes:
        for path, text in SETTINGS.items():
            (file := node.file(f"/etc/systemd/{path.format('mail')}")).parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text.format("mail"))
    pair.undefine("mail")
    pair.define("post", was="mail")
    pair.apply()
    for node in pair.nodes:
        top = node.file("/etc/systemd")
        found = {str(file.relative_to(top)): file.read_text() for file in top.rglob("*.conf")}
        assert found == {path.format("post"): text.format("post") for path, text in SETTINGS.items()}
        assert "systemctl daemon-reload" in node.calls
