"""The Corefile: published examples, and errors with their line."""

import pytest

from k8sfromscratch.components.dns.decisions.default import build_corefile
from k8sfromscratch.components.dns.decisions.settings import Address, Configuration, read_configuration
from k8sfromscratch.core.protocols.dns.corefile import CorefileError
from k8sfromscratch.core.protocols.dns.forwarding import Upstream, order_upstreams, parse_upstream

FILES = {
    "/etc/coredns/custom/b.server": "b.example {\n forward . 192.0.2.2\n}",
    "/etc/coredns/custom/log.override": "log",
    "/etc/coredns/broken": "\n\n unknown",
}


def read(text: str, **environment: str) -> Configuration:
    def read_files(pattern: str, importing: str) -> list[tuple[str, str]]:
        assert importing.startswith("/etc/coredns/")
        head, _, tail = f"/etc/coredns/{pattern}".partition("*")
        return [(path, content) for path, content in FILES.items() if path.startswith(head) and path.endswith(tail)]

    return read_configuration(
        text,
        "/etc/coredns/Corefile",
        read_files=read_files,
        read_nameservers=lambda path: ["192.0.2.53", "2001:db8::53"],
        environment=environment,
    )


def test_the_default_corefile() -> None:
    configuration = read(build_corefile("cluster.local"))
    first, second = configuration.servers
    assert (first.listeners, second.listeners) == ((((), 53),), ((("b", "example"), 53),))
    assert first.kubernetes.zones == (("cluster", "local"), ("in-addr", "arpa"), ("ip6", "arpa"))
    assert [str(upstream) for upstream in first.forwards[0].upstreams] == ["192.0.2.53:53", "[2001:db8::53]:53"]
    assert first.cache.success.disabled == (("cluster", "local"),) and first.cache.success.ttl_max_s == 30
    assert first.logs, "imported from the other ConfigMap"
    assert (configuration.health, configuration.ready, configuration.metrics) == tuple(
        Address("", port) for port in (8080, 8181, 9153)
    )


def test_snippets_variables_comments_and_quotes() -> None:
    configuration = read(
        """
        (common) {
            log . "{name} \\"{type}\\""  # a comment
        }
        example.org:{$PORT}, 10.0.0.0/8
        {
            import common
            rewrite stop {
                name regex (.*)-(a|b)\\.example\\.org {1}.{2}.example.com
                answer name (.*)\\.(a|b)\\.example\\.com {1}-{2}.example.org
            }
        }
        """,
        PORT="5353",
    )
    (server,) = configuration.servers
    assert server.listeners == ((("example", "org"), 5353), (("10", "in-addr", "arpa"), 53))
    assert server.logs[0].format == '{name} "{type}"'
    assert server.rewrites[0].target == "{1}.{2}.example.com."


def test_a_file_with_one_server_needs_no_braces() -> None:
    assert read("example.org\nforward . 192.0.2.1\ncache").servers[0].cache is not None


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("", 1, "the file defines no server"),
        (". {\n frward . 192.0.2.1\n}", 2, "Unknown directive 'frward'"),
        (". {\n acl\n}", 2, "the plugin 'acl' is not supported"),
        (". {\n forward .\n}", 2, "Wrong argument count or unexpected line ending after '.'"),
        (". {\n\n forward . nowhere\n}", 3, "not an IP address or file: 'nowhere'"),
        (". {\n forward . https://192.0.2.1\n}", 2, "the protocol https is not supported"),
        (". {\n forward . 192.0.2.1 {\n  polcy random\n }\n}", 3, "unknown property 'polcy'"),
        (". {\n cache 30 {\n  success x\n }\n}", 3, "'success' needs a number"),
        (". {\n kubernetes in-addr.arpa\n}", 2, "non-reverse zone name must be used"),
        (". {\n kubernetes a {\n  pods all\n }\n}", 3, "wrong value for pods: all"),
        (". {\n rewrite name regex ( x\n}", 2, "error parsing regexp: missing closing ): `(`"),
        (". {\n rewrite name regex (a) {2}\n}", 2, "uses more groups"),
        ('. {\n template IN A {\n  answer "{{ range . }}"\n }\n}', 3, "the action '{{ range . }}' is not supported"),
        (". {\n hosts {\n  10.0.0.1\n }\n}", 3, "the address 10.0.0.1 has no name"),
        (". {\n health 8080\n}", 2, "missing port in address"),
        (". {\n log\n", 1, "the brace of '.' is not closed"),
        (". {\n}\n}", 3, "Unexpected '}' because no matching opening brace"),
        ("a {\n}\nb a {\n}", 3, "cannot serve dns://a.:53 - it is already defined"),
        ("import nothing", 1, "File to import not found: nothing"),
        ("(a) {\n import a\n}\n. {\n import a\n}", 2, "maximum number of imports"),
        (". {\n errors\n cache 30\n cache 60\n}", 4, "cache: this plugin can only be used once per Server Block"),
        (". {\n errors errors.txt\n}", 2, "invalid log file: errors.txt"),
        (". {\n cache -1\n}", 2, "'cache' needs a number from 1 to"),
        (". {\n forward . 192.0.2.1 {\n  max_idle_conns many\n }\n}", 3, "'max_idle_conns' needs a number"),
        (". {\n kubernetes a {\n  apiserver_qps -1\n }\n}", 3, "'apiserver_qps' needs a number"),
    ],
)
def test_errors_contain_the_line_and_the_reason(text: str, line: int, message: str) -> None:
    with pytest.raises(CorefileError) as caught:
        read(text)
    assert str(caught.value).startswith(f"/etc/coredns/Corefile:{line} - Error during parsing: ")
    assert message in str(caught.value)


def test_errors_name_the_imported_file() -> None:
    with pytest.raises(CorefileError, match=r"^/etc/coredns/broken:3 - .*Unknown directive 'unknown'"):
        read(". {\n import broken\n}")


def test_addresses_of_other_name_servers() -> None:
    assert parse_upstream("tls://9.9.9.9%dns.quad9.net") == Upstream("9.9.9.9", 853, True, "dns.quad9.net")
    assert parse_upstream("dns://[2001:db8::1]:5353") == Upstream("2001:db8::1", 5353)
    assert parse_upstream("2001:db8::1") == Upstream("2001:db8::1")
    assert [order_upstreams("round_robin", "abc", turn, None) for turn in (0, 1)] == [list("abc"), list("bca")]
