"""The overlay's backend for WireGuard updates its tunnels."""

from k8sfromscratch.components.flannel.decisions.overlay.wireguard import Tunnel, build_commands, parse_dump


def test_tunnels_of_wireguard_are_updated() -> None:
    dump = "private\tpublic\t51820\toff\nkey-a\t(none)\t192.0.2.1:51820\t10.244.1.0/24\t0\t0\t0\toff\n"
    present = parse_dump(dump)
    assert present == {"key-a": Tunnel("192.0.2.1:51820", "10.244.1.0/24")}
    target = {"key-b": Tunnel("192.0.2.1:51820", "10.244.1.0/24")}
    assert build_commands("wg0", present, present) == []
    assert build_commands("wg0", present, target) == [
        ["set", "wg0", "peer", "key-a", "remove"],
        ["set", "wg0", "peer", "key-b", "endpoint", "192.0.2.1:51820", "allowed-ips", "10.244.1.0/24"],
    ]
