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


def test_rename_replaces_the_settings_that_an_earlier_guest_of_that_name_has_left(pair: Pair) -> None:
    """A limit that was lifted keeps its file."""
    pair.define("mail")
    pair.apply()
    folder = "/etc/systemd/system.control/kc-vm@{}.service.d"
    for name, text in (("mail", "CPUQuota=150%"), ("post", "CPUQuota=")):
        pair.node1.file(folder.format(name)).mkdir(parents=True)
        pair.node1.file(f"{folder.format(name)}/50-CPUQuota.conf").write_text(text)
    pair.undefine("mail")
    pair.define("post", was="mail")
    pair.apply()
    assert pair.node1.file(f"{folder.format('post')}/50-CPUQuota.conf").read_text() == "CPUQuota=150%"
    assert not pair.node1.file(folder.format("mail")).exists()
