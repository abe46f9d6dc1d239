import base64

import pytest

from k8sfromscratch.core.containers.env_file import find_variable
from k8sfromscratch.core.containers.environment import (
    ConfigError,
    Reference,
    Sources,
    build_environment,
    expand,
    expand_words,
    field_value,
    find_files,
    find_references,
    resource_value,
    service_variables,
)
from tests.support.fakes.pod_machine import make_pod


@pytest.mark.parametrize(
    ("text", "expanded"),
    [
        ("$(A)", "1"),
        ("$(A)$(B)", "12"),
        ("$(MISSING)", "$(MISSING)"),
        ("$$(A)", "$(A)"),
        ("$$$(A)", "$1"),
        ("$A ${A} $", "$A ${A} $"),
        ("$(A", "$(A"),
        ("$(echo $(A)) $(($$)) $(A $$", "$(echo $(A)) $(($$)) $(A $"),
    ],
)
def test_references_to_variables_are_expanded(text, expanded):
    assert expand(text, {"A": "1", "B": "2"}) == expanded


def _env(container: dict, **sources) -> dict[str, str]:
    pod = make_pod({"name": "app", **container}, enableServiceLinks=False, serviceAccountName="robot")
    pod["metadata"] |= {"labels": {"app": "web"}, "annotations": {"a/b": 'say "hi"'}}
    return build_environment(pod, pod["spec"]["containers"][0], Sources(**sources))


def test_variables_can_refer_to_earlier_ones_and_replace_them():
    env = _env(
        {
            "env": [
                {"name": "A", "value": "1"},
                {"name": "B", "value": "$(A)2"},
                {"name": "C", "value": "$(D)"},
                {"name": "A", "value": "x$(A)"},
            ]
        }
    )
    assert env == {"A": "x1", "B": "12", "C": "$(D)"}


def test_env_has_priority_over_env_from():
    config = {"data": {"K": "config", "OTHER": "o"}}
    secret = {"data": {"K": base64.b64encode(b"secret").decode()}}
    env = _env(
        {
            "envFrom": [
                {"configMapRef": {"name": "c"}},
                {"prefix": "P_", "secretRef": {"name": "s"}},
                {"configMapRef": {"name": "none", "optional": True}},
            ],
            "env": [{"name": "OTHER", "value": "$(K)"}],
        },
        config_maps={"c": config},
        secrets={"s": secret},
    )
    assert env == {"K": "config", "OTHER": "config", "P_K": "secret"}


@pytest.mark.parametrize("prefix", ["1-", "a.b/", "$_*", "x y"])
def test_prefixes_can_contain_all_printable_characters_but_an_equals_sign(prefix):
    sources = [{"prefix": prefix, kind: {"name": "s"}} for kind in ("configMapRef", "secretRef")]
    data = {"config_maps": {"s": {"data": {"A": "1"}}}, "secrets": {"s": {"data": {"B": "Mg=="}}}}
    assert _env({"envFrom": sources}, **data) == {f"{prefix}A": "1", f"{prefix}B": "2"}


def test_missing_references_cause_an_error_unless_they_are_optional():
    ref = {"name": "c", "key": "k"}
    with pytest.raises(ConfigError, match='configmap "c" not found'):
        _env({"env": [{"name": "A", "valueFrom": {"configMapKeyRef": ref}}]})
    with pytest.raises(ConfigError, match="couldn't find key k in Secret default/c"):
        _env({"env": [{"name": "A", "valueFrom": {"secretKeyRef": ref}}]}, secrets={"c": {}})
    assert _env({"env": [{"name": "A", "valueFrom": {"secretKeyRef": {**ref, "optional": True}}}]}) == {}
    with pytest.raises(ConfigError, match='secret "s" not found'):
        _env({"envFrom": [{"secretRef": {"name": "s"}}]})


def test_references_of_a_container():
    container = {
        "envFrom": [{"configMapRef": {"name": "a"}}],
        "env": [
            {"name": "X", "valueFrom": {"secretKeyRef": {"name": "b", "key": "k", "optional": True}}},
            {"name": "Y", "value": "z"},
        ],
    }
    assert find_references(container) == [Reference("ConfigMap", "a", False), Reference("Secret", "b", True)]


def test_the_downward_api():
    def ref(path):
        return {"name": path, "valueFrom": {"fieldRef": {"fieldPath": path}}}

    paths = [
        "metadata.name",
        "metadata.uid",
        "metadata.labels['app']",
        "metadata.annotations['a/b']",
        "spec.serviceAccountName",
        "status.podIP",
        "status.hostIP",
        "status.podIPs",
        "status.hostIPs",
    ]
    env = _env({"env": [ref(p) for p in paths]}, pod_ips=("10.1.0.2", "fd00::2"), host_ips=("10.0.0.1",))
    assert list(env.values()) == [
        "web",
        "u1",
        "web",
        'say "hi"',
        "robot",
        "10.1.0.2",
        "10.0.0.1",
        "10.1.0.2,fd00::2",
        "10.0.0.1",
    ]
    with pytest.raises(ConfigError, match="unsupported fieldPath"):
        _env({"env": [ref("spec.nodeSelector")]})


def test_labels_in_a_file_are_quoted():
    pod = make_pod("app")
    pod["metadata"]["labels"] = {"b": "2", "a": 'q"\n'}
    assert field_value(pod, "metadata.labels") == 'a="q\\"\\n"\nb="2"'


@pytest.mark.parametrize(
    ("resource", "divisor", "value"),
    [
        ("limits.cpu", "1", "2"),
        ("limits.cpu", "1m", "1500"),
        ("requests.memory", "1Mi", "64"),
        ("requests.memory", "0", "67108864"),
        ("limits.memory", "1Gi", "4"),
        ("requests.cpu", "1", "0"),
    ],
)
def test_resource_fields_are_rounded_up_and_default_to_the_nodes(resource, divisor, value):
    container = {
        "resources": {"limits": {"cpu": "1500m"}, "requests": {"memory": "64Mi"}},
        "env": [{"name": "R", "valueFrom": {"resourceFieldRef": {"resource": resource, "divisor": divisor}}}],
    }
    assert _env(container, node_allocatable={"memory": "4Gi"}) == {"R": value}


def _service(name, namespace="default", ip="10.96.0.10", ports=({"port": 80},)):
    return {"metadata": {"name": name, "namespace": namespace}, "spec": {"clusterIP": ip, "ports": list(ports)}}


def test_service_variables():
    pod = make_pod("app")
    services = [
        _service("my-db", ports=({"name": "sql", "port": 5432}, {"port": 53, "protocol": "UDP"})),
        _service("headless", ip="None"),
        _service("far", namespace="other"),
    ]
    assert service_variables(pod, services) == {
        "MY_DB_SERVICE_HOST": "10.96.0.10",
        "MY_DB_SERVICE_PORT": "5432",
        "MY_DB_SERVICE_PORT_SQL": "5432",
        "MY_DB_PORT": "tcp://10.96.0.10:5432",
        "MY_DB_PORT_5432_TCP": "tcp://10.96.0.10:5432",
        "MY_DB_PORT_5432_TCP_PROTO": "tcp",
        "MY_DB_PORT_5432_TCP_PORT": "5432",
        "MY_DB_PORT_5432_TCP_ADDR": "10.96.0.10",
        "MY_DB_PORT_53_UDP": "udp://10.96.0.10:53",
        "MY_DB_PORT_53_UDP_PROTO": "udp",
        "MY_DB_PORT_53_UDP_PORT": "53",
        "MY_DB_PORT_53_UDP_ADDR": "10.96.0.10",
    }


def test_without_service_links_only_the_apiservers_variables_are_set():
    pod = make_pod("app", enableServiceLinks=False)
    pod["metadata"]["namespace"] = "elsewhere"
    env = service_variables(
        pod, [_service("db", namespace="elsewhere"), _service("kubernetes", ip="10.96.0.1", ports=({"port": 443},))]
    )
    assert {k.split("_")[0] for k in env} == {"KUBERNETES"}
    assert env["KUBERNETES_SERVICE_HOST"] == "10.96.0.1"


ENV_FILE = """
# a comment with A='no'
  A='1'  # and another
MULTI='one # not a comment
two'
EMPTY=
A='2'
B=\'\'
LAST='x'"""


@pytest.mark.parametrize(
    ("name", "value"), [("A", "1"), ("MULTI", "one # not a comment\ntwo"), ("EMPTY", ""), ("LAST", "x"), ("NONE", None)]
)
def test_variables_in_files(name, value):
    assert find_variable(ENV_FILE.replace("EMPTY=\n", "EMPTY= \n"), name) == value


@pytest.mark.parametrize(
    "line", ["A", "A=1", 'A="1"', "A = '1'", "A= '1'", "A='1''2'", "A='1'#x", "A='1' x", "A='1", "='1'", "A="]
)
def test_lines_that_a_shell_reads_in_another_way_are_rejected(line):
    with pytest.raises(ValueError, match="invalid environment variable format at line 2"):
        find_variable(f"B='1'\n{line}\nC='1'", "C")


def test_variables_from_files_are_required_unless_they_are_optional():
    def variable(**ref):
        return {
            "env": [{"name": "X", "valueFrom": {"fileKeyRef": {"volumeName": "v", "path": "a.env", "key": "A", **ref}}}]
        }

    assert find_files({"name": "app", **variable()}) == [("v", "a.env")]
    assert _env(variable(), files={("v", "a.env"): "A='1'"}) == {"X": "1"}
    assert _env(variable(optional=True)) == {}
    with pytest.raises(ConfigError, match='environment variable key "A" not found in file'):
        _env(variable())
    with pytest.raises(ConfigError, match="invalid environment variable format at line 1"):
        _env(variable(), files={("v", "a.env"): "A=1"})


def test_variables_cannot_fill_the_kubelets_memory():
    doubled = [{"name": "A", "value": "x"}, *[{"name": "A", "value": "$(A)$(A)"}] * 17]
    assert len(_env({"env": doubled})["A"]) == 128 * 1024
    with pytest.raises(ConfigError, match="references insert more than 131072 characters"):
        _env({"env": [*doubled, doubled[-1]]})
    with pytest.raises(ConfigError, match="environment variables are longer than"):
        _env({"env": [*doubled, *({"name": f"B{number}", "value": "$(A)"} for number in range(64))]})
    with pytest.raises(ConfigError, match="arguments are longer than"):
        expand_words(["$(A)"] * 65, {"A": "x" * 128 * 1024})


def test_a_long_invalid_line_of_a_file_is_rejected():
    with pytest.raises(ValueError, match="at line 1"):
        find_variable(" " * 2**20 + "x", "A")


@pytest.mark.parametrize(
    ("own", "of_pod", "value"),
    [("129e6", "0", "129000"), ("1G", "2G", "1000000"), ("0", "2M", "2000"), ("0", "0", "8")],
)
def test_a_limit_has_only_digits_and_falls_back_to_the_pod_and_the_node(own, of_pod, value):
    pod, container = make_pod(resources={"limits": {"memory": of_pod}}), {"resources": {"limits": {"memory": own}}}
    assert resource_value(pod, container, {"resource": "limits.memory", "divisor": "1k"}, {"memory": "8k"}) == value
    assert resource_value(pod, container, {"resource": "requests.cpu", "divisor": "1m"}, {}) == "0"


def test_invisible_characters_of_annotations_are_escaped():
    pod = {"metadata": {"annotations": {"a": "ü \x1b\a\u00a0"}}}
    assert field_value(pod, "metadata.annotations") == 'a="ü \\x1b\\a\\u00a0"'
