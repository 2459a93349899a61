"""The output of ip(8) and ifupdown's includes become facts."""

from plugins.module_utils.network.facts import Address, Route
from plugins.module_utils.network.observe import ifupdown_files, parse_interfaces


def card(addresses=(), ipv4=(), ipv6=()):
    link = {"ifname": "eno1", "link_type": "ether", "mtu": 1500, "flags": ["UP"], "addr_info": addresses}
    return parse_interfaces([link], ipv4, ipv6)["eno1"]


def test_link_local_and_temporary_addresses_are_left_out():
    usual = {"family": "inet6", "prefixlen": 64, "scope": "global"}
    found = card([{**usual, "local": "fe80::1", "scope": "link"}, {**usual, "local": "2001:db8::1", "dynamic": True},
                  {**usual, "local": "2001:db8::2", "temporary": True},
                  {**usual, "family": "inet", "local": "169.254.7.7", "prefixlen": 16, "noprefixroute": True}])
    assert found.addresses == [Address("2001:db8::1/64", dynamic=True)]


def test_route_that_our_files_cannot_express_is_marked():
    usual = {"dst": "default", "gateway": "192.0.2.1", "dev": "eno1"}
    routes = [usual, {**usual, "table": "7"}, {**usual, "protocol": "bird"}, {**usual, "metrics": [{"initcwnd": 9}]},
              {"dst": "203.0.113.7", "nexthops": [usual]}, {"dst": "192.0.2.11", "dev": "eno1", "table": "local"}]
    assert [route.unusual for route in card(ipv4=routes).routes] == [
        "", '"table"', '"proto bird"', '"initcwnd"', '"nexthops"']
    advertised = {**usual, "gateway": "fe80::1", "protocol": "ra", "nhid": 7}
    assert card(ipv6=[advertised]).routes == [Route("::/0", "fe80::1", advertised=True)]


def test_includes_are_followed_as_ifupdown_does(tmp_path):
    (tmp_path / "d").mkdir()
    texts = {"main": "source-directory d\n", "d/lan": "source ../m*\n", "d/lan.old": "", "more": ""}
    for name, text in texts.items():
        (tmp_path / name).write_text(text)
    assert ifupdown_files(f"{tmp_path}/main") == [f"{tmp_path}/{name}" for name in ("main", "d/lan", "more")]
