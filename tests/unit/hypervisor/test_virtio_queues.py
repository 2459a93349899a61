"""Which of a running guest's devices may be queried for the length of their queues."""

from __future__ import annotations

from typing import Any

from kisscluster.hypervisor.virtio_queues import too_long

KINDS = {"disk": "virtio-blk-device", "net0": "virtio-net-device", "share": "vhost-user-fs-device"}


class Guest:
    """Each of its queues has 1024 entries."""

    def __init__(self, *devices: str) -> None:
        self.devices, self.asked = devices, list[object]()

    def items(self, _: str) -> list[dict[str, Any]]:
        return [{"path": device} for device in self.devices]

    def request(self, _: str, arguments: dict[str, str]) -> str:
        return KINDS[arguments["path"]]

    def execute(self, _: str, path: str, queue: int) -> dict[str, Any]:
        self.asked.append((path, queue))
        return {"vring-num": 1024}


def test_virtio_queues_of_vhost_user_devices_are_not_queried() -> None:
    """virtiofsd and similar programs stop a queue when its state is queried."""
    guest: Any = Guest("disk", "net0", "share")
    assert too_long(guest)
    assert guest.asked == [("disk", 0)]
    assert not too_long(Guest("share"))


def test_device_type_that_is_no_text_is_ignored() -> None:
    """An exception would end the checks of all other guests."""
    guest: Any = Guest("disk")
    guest.request = lambda *_: []
    assert not too_long(guest)
