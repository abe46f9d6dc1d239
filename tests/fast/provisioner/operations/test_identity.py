"""The node name and the address that a machine gets from its facts."""

from k8sfromscratch.provisioning.operations.identity import Identity, Login, ReadLogin, select_identities

NAT = ("10.0.2.15", "eth0")


def select(name: str, login: Login, last: str = "") -> Identity:
    return select_identities({name: ("Web-1.example.org", login)}, {name: Identity(address=last)})[name]


def test_the_output_of_a_machine_is_parsed() -> None:
    output = [
        "1000",
        "ssh 10.104.0.1 51234 10.104.0.11 22",
        "route default via 10.104.0.1 dev host0 proto static",
        r"2: host0    inet 10.104.0.11/24 brd 10.104.0.255 scope global host0\       valid_lft forever",
    ]
    assert ReadLogin().process(output) == Login(1000, "10.104.0.11", "host0", (("10.104.0.11", "host0"),))
    assert ReadLogin().process(["0", "ssh ", "route"]) == Login(0, "", "", ())


def test_the_address_of_ssh_comes_before_that_of_the_default_route() -> None:
    addresses = (("198.51.100.1", "eth0"), ("2001:db8::1", "eth0"), ("192.0.2.1", "eth1"), ("fd00::1", "eth1"))
    assert select("web", Login(1000, "192.0.2.1", "eth0", addresses)) == Identity("web-1", "192.0.2.1", "fd00::1", True)
    assert select("@local", Login(0, "", "eth0", addresses)) == Identity("web-1", "198.51.100.1", "2001:db8::1", False)


def test_a_machine_keeps_the_address_of_the_last_run() -> None:
    login = Login(0, "192.0.2.1", "eth0", (("192.0.2.1", "eth0"), ("192.0.2.2", "eth0")))
    assert select("web", login, last="192.0.2.2").address == "192.0.2.2"
    assert select("web", login, last="192.0.2.3").address == "192.0.2.1"


def test_vagrants_private_network_is_used_and_the_pods_bridge_is_not() -> None:
    login = Login(1000, NAT[0], "eth0", (NAT, ("10.244.0.1", "cni0"), ("192.168.56.11", "eth1")))
    assert select("@vagrant/web", login).address == "192.168.56.11"
    assert select("@vagrant/web", Login(1000, NAT[0], "eth0", (NAT, ("10.244.0.1", "cni0")))).address == NAT[0]


def test_an_address_that_all_machines_have_is_not_used() -> None:
    logins = {f"m{n}": (f"m{n}", Login(0, NAT[0], "eth0", (NAT, (f"192.0.2.{n}", "eth1")))) for n in (1, 2)}
    assert [each.address for each in select_identities(logins, {}).values()] == ["192.0.2.1", "192.0.2.2"]
