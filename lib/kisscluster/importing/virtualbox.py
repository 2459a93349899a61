"""Read <vbox:Machine> in an export of VirtualBox. Only this section has the firmware, the clock and the addresses."""

from xml.etree.ElementTree import Element

from kisscluster.importing import vmware
from kisscluster.importing.draft import MAX_VALUE, Card, Draft, limit_devices, number
from kisscluster.importing.text import local_name

# The model of a card by the start of its type
MODELS = {"am79c9": "pcnet32", "8254": "e1000", "virtio": "virtio"}
NETWORKS = "BridgedInterface HostInterface NAT NATNetwork InternalNetwork HostOnlyInterface HostOnlyNetwork".split()


def read_machine(machine: Element, efi: bool, out: Draft) -> None:
    """`out` has the cards of the standard section. `efi`: that section asks for UEFI."""
    out.origin = "VirtualBox"
    machine[:] = [child for child in machine if local_name(child.tag) != "Snapshot"]  # an earlier state
    windows = vmware.operating_system(_attributes(machine).get("ostype", ""), out)
    # VirtualBox omits defaults, and its default is local time.
    if _find(machine, "RTC").get("localorutc", "local").lower() != "utc":
        out.values["clock"] = "localtime"
    # VirtualBox has SMBIOS 2.5, so Windows reads the UUID as little-endian, and Linux as big-endian.
    uuid = _find(machine, "Hardware").get("uuid") or _attributes(machine).get("uuid", "")
    vmware.identity(uuid.strip("{}"), windows != _is_on(_find(machine, "SmbiosUuidLittleEndian"), "enabled"), out)
    _firmware(machine, efi, out)
    _cards(machine, out)
    boot = [_attributes(one) for one in machine.findall(".//{*}Boot/{*}Order")]
    devices = [one.get("device", "").lower() for one in sorted(boot, key=lambda one: one.get("position", ""))]
    if next((device for device in devices if device in ("network", "harddisk")), "") == "network":
        out.boots_from_network()
    if out.disks:
        out.loses_serial_numbers()
    for folder in machine.findall(".//{*}SharedFolder"):
        out.unsupported.append(f"the shared folder {_attributes(folder).get('name', '')}")


def _attributes(element: Element | None) -> dict[str, str]:
    pairs = {} if element is None else element.attrib
    return {local_name(name).lower(): value.strip()[:MAX_VALUE] for name, value in pairs.items()}


def _find(machine: Element, tag: str) -> dict[str, str]:
    """The attributes of an element at any depth: VirtualBox 7.1 has moved several."""
    return _attributes(machine.find(f".//{{*}}{tag}"))


def _is_on(attributes: dict[str, str], name: str, default: str = "false") -> bool:
    return attributes.get(name, default).lower() in ("true", "yes", "1")


def _firmware(machine: Element, efi: bool, out: Draft) -> None:
    kind = _find(machine, "Firmware").get("type", "bios").lower()
    if kind in ("efi", "efi32", "efi64", "efidual") or efi:
        out.uefi(False, "")
        out.note("firmware", "the file does not show Secure Boot: if the guest used it, enter secureboot")
    else:
        vmware.firmware(kind, False, out)
    if kind == "efi32":
        out.note("firmware", "the guest had a 32-bit UEFI, and needs a 64-bit boot loader here")
    tpm = _find(machine, "TrustedPlatformModule").get("type", "none")
    if tpm.lower() == "v2_0":
        out.tpm("")
    elif tpm.lower() != "none":
        out.lacks_tpm(f"a TPM of type {tpm}")


def _cards(machine: Element, out: Draft) -> None:
    """The standard section lists the enabled adapters in the same order, but without addresses."""
    adapters = [one for one in machine.findall(".//{*}Network/{*}Adapter") if _is_on(_attributes(one), "enabled")]
    limit_devices(len(adapters))
    adapters.sort(key=lambda one: number(_attributes(one).get("slot", "")) or 0)
    listed = out.cards if len(out.cards) == len(adapters) else [Card(vmware.bridge("", True), "", "")] * len(adapters)
    if adapters:
        out.cards = [_card(adapter, card, out) for adapter, card in zip(adapters, listed, strict=True)]


def _card(adapter: Element, listed: Card, out: Draft) -> Card:
    settings = _attributes(adapter)
    kind = settings.get("type", "").lower()
    model = next((model for start, model in MODELS.items() if kind.startswith(start)), kind or listed.model)
    bridge, connected = listed.bridge, _is_on(settings, "cable", "true")
    for network in NETWORKS:
        if (found := adapter.find(f"{{*}}{network}")) is not None:
            bridge = vmware.bridge(_attributes(found).get("name") or network, True)
    if adapter.find("{*}NAT/{*}Forwarding") is not None:
        out.unsupported.append("the port forwarding of VirtualBox's NAT")
    if not connected and not bridge.endswith(vmware.UNPLUGGED):
        bridge += vmware.UNPLUGGED
    return Card(bridge, vmware.mac(settings.get("macaddress", "")) or listed.mac, model or "pcnet32")
