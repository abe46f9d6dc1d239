"""Tests warnings about valid objects: probable mistakes, deprecated fields, and fields without effect."""

import pytest

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.warnings import check_creation, check_custom_resource, check_update, find_deprecation

NOT_A_LABEL = "which can result in surprising behavior; a DNS label is recommended: [must not contain dots]"


def pod(name="p", annotations=None, container=None, **spec):
    containers = [{"name": "c", "image": "i", **(container or {})}]
    return {"metadata": {"name": name, "annotations": annotations or {}}, "spec": {"containers": containers, **spec}}


def deployment(template, name="d", **spec):
    return {"metadata": {"name": name}, "spec": {"template": template, **spec}}


@pytest.mark.parametrize(
    ("content", "warning"),
    [
        (pod(), []),
        (pod(name="a.b"), [f"metadata.name: this is used in the Pod's hostname, {NOT_A_LABEL}"]),
        (
            pod(nodeSelector={"beta.kubernetes.io/os": "linux", "disk": "ssd"}),
            ['spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead'],
        ),
        (
            pod(
                container={
                    "env": [{"name": "A", "value": "1"}, {"name": "A", "value": "$(A)2"}, {"name": "A", "value": "3"}]
                }
            ),
            ['spec.containers[0].env[2]: hides previous definition of "A", which may be dropped when using apply'],
        ),
        (
            pod(container={"resources": {"limits": {"memory": "100m", "cpu": "100m"}, "requests": {"memory": "1Gi"}}}),
            [
                'spec.containers[0].resources.limits[memory]: fractional byte value "100m" is invalid, must be an'
                " integer"
            ],
        ),
        (
            pod(
                container={
                    "ports": [
                        {"containerPort": 80},
                        {"containerPort": 80, "protocol": "UDP"},
                        {"containerPort": 80, "hostPort": 8080},
                    ]
                }
            ),
            ["spec.containers[0].ports[2]: overlapping port definition with spec.containers[0].ports[0]"],
        ),
        (
            pod(
                initContainers=[{"name": "i", "ports": [{"containerPort": 81, "name": "http"}]}],
                container={"ports": [{"containerPort": 80, "name": "http"}]},
            ),
            [
                'spec.containers[0].ports[0]: duplicate port name "http" with spec.initContainers[0].ports[0], services'
                " and probes that select ports by name will use spec.initContainers[0].ports[0]"
            ],
        ),
        (
            pod(
                initContainers=[{"name": "i", "ports": [{"containerPort": 80}]}],
                container={"ports": [{"containerPort": 80}]},
            ),
            ["spec.containers[0].ports[0]: duplicate port definition with spec.initContainers[0].ports[0]"],
        ),
        (
            pod(
                container={
                    "ports": [
                        {"containerPort": 80, "hostPort": 80},
                        {"containerPort": 80, "hostPort": 80, "hostIP": "10.0.0.1"},
                    ]
                }
            ),
            ["spec.containers[0].ports[1]: dangerously ambiguous port definition with spec.containers[0].ports[0]"],
        ),
        (
            pod(volumes=[{"name": "a", "emptyDir": {}}, {"name": "b", "rbd": {}}]),
            ["spec.volumes[1].rbd: deprecated in v1.28, non-functional in v1.31+"],
        ),
        (pod(hostAliases=[{"ip": "1.1.1.1"}, {"ip": "1.1.1.1"}]), ['spec.hostAliases[1].ip: duplicate ip "1.1.1.1"']),
        (pod(imagePullSecrets=[{}]), ['spec.imagePullSecrets[0].name: invalid empty name ""']),
        (
            pod(terminationGracePeriodSeconds=-1),
            ["spec.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1"],
        ),
        (
            pod(topologySpreadConstraints=[{"topologyKey": "zone"}]),
            ["spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod"],
        ),
        (
            pod(annotations={"container.apparmor.security.beta.kubernetes.io/c": "unconfined"}),
            [
                "metadata.annotations[container.apparmor.security.beta.kubernetes.io/c]: deprecated since v1.30; use"
                ' the "appArmorProfile" field instead'
            ],
        ),
        (
            pod(
                annotations={"container.apparmor.security.beta.kubernetes.io/c": "unconfined"},
                securityContext={"appArmorProfile": {"type": "Unconfined"}},
            ),
            [],
        ),
    ],
)
def test_pods_with_probable_mistakes_cause_warnings(content, warning):
    assert check_creation(r.PODS, content) == warning


def test_warnings_about_templates_contain_their_path() -> None:
    template = pod(container={"ports": [{"containerPort": 80}, {"containerPort": 80}]})
    at = "spec.template.spec.containers[0].ports"
    assert check_creation(r.DEPLOYMENTS, deployment(template)) == [f"{at}[1]: duplicate port definition with {at}[0]"]
    cron = {"metadata": {"name": "c"}, "spec": {"jobTemplate": {"spec": {"template": pod(imagePullSecrets=[{}])}}}}
    assert check_creation(r.CRON_JOBS, cron) == [
        'spec.jobTemplate.spec.template.spec.imagePullSecrets[0].name: invalid empty name ""'
    ]


def test_updates_without_a_changed_spec_cause_no_warnings() -> None:
    one, more = (deployment(pod(imagePullSecrets=[{}]), "a.b", replicas=count) for count in (1, 2))
    assert check_update(r.DEPLOYMENTS, one, one) == []
    assert check_update(r.DEPLOYMENTS, more, one) == [
        'spec.template.spec.imagePullSecrets[0].name: invalid empty name ""'
    ]
    assert check_update(r.PODS, pod(imagePullSecrets=[{}]), pod()) == [], (
        "users change controllers, and programs change pods"
    )


@pytest.mark.parametrize(
    ("resource", "content", "warning"),
    [
        (
            r.SERVICES,
            {"spec": {"type": "ClusterIP", "clusterIP": "None", "sessionAffinity": "ClientIP"}},
            "spec.SessionAffinity is ignored for headless services",
        ),
        (
            r.SERVICES,
            {"spec": {"type": "ClusterIP", "externalName": "x"}},
            'spec.externalName is ignored when spec.type is not "ExternalName"',
        ),
        (
            r.INGRESSES,
            {"metadata": {"annotations": {"kubernetes.io/ingress.class": "nginx"}}, "spec": {}},
            "annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead",
        ),
        (
            r.STATEFUL_SETS,
            {"spec": {"template": pod(), "revisionHistoryLimit": -1}},
            "spec.revisionHistoryLimit: a negative value retains all historical revisions; a value >= 0 is recommended",
        ),
        (
            r.JOBS,
            {"metadata": {"name": "a.b"}, "spec": {"template": pod()}},
            f"metadata.name: this is used in Pod names and hostnames, {NOT_A_LABEL}",
        ),
        (
            r.STORAGE_CLASSES,
            {"allowedTopologies": [{"matchLabelExpressions": [{"key": "failure-domain.beta.kubernetes.io/zone"}]}]},
            (
                "allowedTopologies[0].matchLabelExpressions[0].key: failure-domain.beta.kubernetes.io/zone is "
                'deprecated since v1.17; use "topology.kubernetes.io/zone" instead'
            ),
        ),
        (
            r.PERSISTENT_VOLUME_CLAIMS,
            {"spec": {"resources": {"requests": {"storage": "100m"}}}},
            'spec.resources.requests[storage]: fractional byte value "100m" is invalid, must be an integer',
        ),
        (
            r.NODES,
            {"spec": {"externalID": "x"}},
            "spec.externalID: this field is deprecated, and is unused by Kubernetes",
        ),
        (
            r.VALIDATING_ADMISSION_POLICY_BINDINGS,
            {"spec": {"validationActions": ["Audit"]}},
            "spec.validationActions: Audit is stored, but not written to the audit log",
        ),
    ],
)
def test_warnings_about_other_kinds(resource, content, warning):
    assert check_creation(resource, {"metadata": {"name": "x"}, **content}) == [warning]


def test_deprecated_kinds_and_finalizers_without_a_domain_cause_warnings() -> None:
    assert (
        find_deprecation(r.ENDPOINTS) == "v1 Endpoints is deprecated in v1.33+; use discovery.k8s.io/v1 EndpointSlice"
    )
    assert find_deprecation(r.PODS) == ""
    named, known = ({"metadata": {"finalizers": names}} for names in (["orphan", "a.b/c", "x.y"], ["x.y"]))
    assert check_custom_resource(named, None) == [
        'metadata.finalizers: "x.y": prefer a domain-qualified finalizer name including a path (/) to avoid accidental'
        " conflicts with other finalizer writers"
    ]
    assert check_custom_resource(named, known) == []


def definition(**properties):
    schema = {"openAPIV3Schema": {"type": "object", "properties": properties}}
    return {"metadata": {"name": "d"}, "spec": {"versions": [{"name": "v1", "schema": schema}]}}


@pytest.mark.parametrize(
    ("schema", "warning"),
    [
        ({"type": "integer", "format": "int64"}, []),
        ({"type": "string", "format": "date-time"}, []),
        ({"type": "string", "format": "int64"}, ['unrecognized format "int64"']),
        ({"type": "array", "items": {"type": "number", "format": "int32"}}, ['unrecognized format "int32"']),
        ({"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "string"}}, []),
        (
            {"type": "array", "x-kubernetes-list-type": "set", "items": {"type": "object"}},
            [
                'x-kubernetes-list-type: set for items of type "object" is not supported by server-side apply or CEL'
                " validation rules"
            ],
        ),
    ],
)
def test_schemas_with_ineffective_settings_cause_warnings(schema, warning):
    assert check_creation(r.CUSTOM_RESOURCE_DEFINITIONS, definition(a=schema)) == warning
    assert check_update(r.CUSTOM_RESOURCE_DEFINITIONS, definition(a=schema), definition()) == warning
    assert check_update(r.CUSTOM_RESOURCE_DEFINITIONS, definition(a=schema, b=schema), definition(a=schema)) == []
