"""Defines the columns of `kubectl get` and formats their cells. The server does this for all clients.

    find_columns(PODS)             headings; those with priority 1 appear only with `-o wide`
    format_cells(PODS, pod, now)   a row, with a value for each heading
    format_rows(PODS, pods, now)   the rows of a list

Kinds that are not in the table have the columns NAME and AGE. The apiserver converts the rows to a meta.k8s.io Table.
Source: pkg/printers/internalversion/printers.go.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.columns import cluster, network, pods, storage, workloads
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record

Cells = Callable[[Object, datetime], list[Any]]


@record
class Column:
    """The heading of a column.

    `type` and `format` are those of OpenAPI. Columns with priority 1 appear only with `-o wide`.
    """

    name: str
    type: str = "string"
    format: str = ""
    description: str = ""
    priority: int = 0


def find_columns(resource: Resource) -> tuple[Column, ...]:
    return _find_table(resource)[0]


def format_cells(resource: Resource, obj: Object, now: datetime) -> list[Any]:
    return _find_table(resource)[1](obj, now)


def format_rows(resource: Resource, objs: Iterable[Object], now: datetime) -> Iterator[tuple[Object, list[Any]]]:
    """Yields each object of a list with its cells.

    Only the default storage class that takes effect is marked as default.
    """
    if resource == r.STORAGE_CLASSES:
        objs = list(objs)
        return zip(objs, storage.format_storage_classes(objs, now), strict=True)
    return ((obj, format_cells(resource, obj, now)) for obj in objs)


_DESCRIPTIONS = {
    "Name": "The object's name, unique among its kind and namespace.",
    "Age": "The time since the object was created.",
    "Created At": "The time at which the object was created.",
    "Ready": "The number of ready containers or replicas, and of all of them.",
    "Status": "The state of the object in one word.",
    "Restarts": "The number of container restarts, and the time since the last one.",
}
_INTEGERS = frozenset({"Desired", "Current", "Webhooks", "Active", "Value", "Revision"})


def _find_table(resource: Resource) -> tuple[tuple[Column, ...], Cells]:
    """Returns the columns of a kind. Those of `v1beta1` are the same as those of `v1`."""
    return _TABLES.get((resource.api_version.partition("beta")[0], resource.kind), _DEFAULT)


def _build_table(names: str, wide: str, row: Cells) -> tuple[tuple[Column, ...], Cells]:
    """Returns the columns of a kind and the function that formats its cells.

    `names` and `wide` are headings separated by commas. A heading can have a type: `Ready:integer`. Without one, the
    type follows from the heading.
    """
    shown = [(name.strip(), 0) for name in names.split(",")] + [(name.strip(), 1) for name in wide.split(",") if name]
    return tuple(_build_column(name, priority) for name, priority in shown), row


def _build_column(name: str, priority: int) -> Column:
    name, _, given_type = name.partition(":")
    kind = given_type or ("integer" if name in _INTEGERS else "date" if name == "Created At" else "string")
    return Column(name, kind, "name" if name == "Name" else "", _DESCRIPTIONS.get(name, ""), priority)


def _build_event_table(row: Cells) -> tuple[tuple[Column, ...], Cells]:
    """Returns the columns of events. Wide columns are between the others, and not at the end as for other kinds."""
    wide = {"Subobject", "Source", "First Seen", "Count", "Name"}
    names = ("Last Seen", "Type", "Reason", "Object", "Subobject", "Source", "Message", "First Seen", "Count", "Name")
    return tuple(_build_column(name, int(name in wide)) for name in names), row


_POD_COLUMNS = "Containers,Images,Selector"
_SUBJECT_COLUMNS = "Users,Groups,ServiceAccounts"
_AUTOSCALER_COLUMNS = "Name,Reference,Targets,MinPods,MaxPods,Replicas,Age"

SCALES = Resource("autoscaling", "v1", "Scale", "scales")
"""The scale subresource. It has the same columns for all kinds."""

_DEFAULT = _build_table("Name,Age", "", cluster.format_name_and_age)
_TABLES: Mapping[tuple[str, str], tuple[tuple[Column, ...], Cells]] = {
    (resource.api_version, resource.kind): table
    for resource, table in {
        r.PODS: _build_table(
            "Name,Ready,Status,Restarts,Age", "IP,Node,Nominated Node,Readiness Gates", pods.format_pod
        ),
        r.POD_TEMPLATES: _build_table("Name,Containers,Images,Pod Labels", "", workloads.format_pod_template),
        r.REPLICATION_CONTROLLERS: _build_table(
            "Name,Desired,Current,Ready:integer,Age", _POD_COLUMNS, workloads.format_replication_controller
        ),
        r.REPLICA_SETS: _build_table(
            "Name,Desired,Current,Ready:integer,Age", _POD_COLUMNS, workloads.format_replica_set
        ),
        r.DEPLOYMENTS: _build_table("Name,Ready,Up-to-date,Available,Age", _POD_COLUMNS, workloads.format_deployment),
        r.DAEMON_SETS: _build_table(
            "Name,Desired,Current,Ready:integer,Up-to-date:integer,Available:integer,Node Selector,Age",
            _POD_COLUMNS,
            workloads.format_daemon_set,
        ),
        r.STATEFUL_SETS: _build_table("Name,Ready,Age", "Containers,Images", workloads.format_stateful_set),
        r.JOBS: _build_table("Name,Status,Completions,Duration,Age", _POD_COLUMNS, workloads.format_job),
        r.CRON_JOBS: _build_table(
            "Name,Schedule,Timezone,Suspend,Active,Last Schedule,Age", _POD_COLUMNS, workloads.format_cron_job
        ),
        r.CONTROLLER_REVISIONS: _build_table("Name,Controller,Revision,Age", "", workloads.format_controller_revision),
        r.HORIZONTAL_POD_AUTOSCALERS: _build_table(_AUTOSCALER_COLUMNS, "", workloads.format_horizontal_pod_autoscaler),
        r.HORIZONTAL_POD_AUTOSCALERS_V1: _build_table(
            _AUTOSCALER_COLUMNS, "", workloads.format_horizontal_pod_autoscaler_v1
        ),
        SCALES: _build_table("Name,Desired,Available:integer,Age", "", workloads.format_scale),
        r.POD_DISRUPTION_BUDGETS: _build_table(
            "Name,Min Available,Max Unavailable,Allowed Disruptions,Age", "", workloads.format_pod_disruption_budget
        ),
        r.SERVICES: _build_table("Name,Type,Cluster-IP,External-IP,Port(s),Age", "Selector", network.format_service),
        r.ENDPOINTS: _build_table("Name,Endpoints,Age", "", network.format_endpoints),
        r.ENDPOINT_SLICES: _build_table("Name,AddressType,Ports,Endpoints,Age", "", network.format_endpoint_slice),
        r.INGRESSES: _build_table("Name,Class,Hosts,Address,Ports,Age", "", network.format_ingress),
        r.INGRESS_CLASSES: _build_table("Name,Controller,Parameters,Age", "", network.format_ingress_class),
        r.NETWORK_POLICIES: _build_table("Name,Pod-Selector,Age", "", network.format_network_policy),
        r.SERVICE_CIDRS: _build_table("Name,CIDRs,Age", "", network.format_service_cidr),
        r.IP_ADDRESSES: _build_table("Name,ParentRef", "", network.format_ip_address),
        r.PERSISTENT_VOLUMES: _build_table(
            "Name,Capacity,Access Modes,Reclaim Policy,Status,Claim,StorageClass,VolumeAttributesClass,Reason,Age",
            "VolumeMode",
            storage.format_persistent_volume,
        ),
        r.PERSISTENT_VOLUME_CLAIMS: _build_table(
            "Name,Status,Volume,Capacity,Access Modes,StorageClass,VolumeAttributesClass,Age",
            "VolumeMode",
            storage.format_persistent_volume_claim,
        ),
        r.STORAGE_CLASSES: _build_table(
            "Name,Provisioner,ReclaimPolicy,VolumeBindingMode,AllowVolumeExpansion,Age",
            "",
            storage.format_storage_class,
        ),
        r.VOLUME_ATTRIBUTES_CLASSES: _build_table("Name,DriverName,Age", "", storage.format_volume_attributes_class),
        r.VOLUME_ATTACHMENTS: _build_table("Name,Attacher,PV,Node,Attached,Age", "", storage.format_volume_attachment),
        r.CSI_DRIVERS: _build_table(
            "Name,AttachRequired,PodInfoOnMount,StorageCapacity,TokenRequests,RequiresRepublish,Modes,Age",
            "",
            storage.format_csi_driver,
        ),
        r.CSI_NODES: _build_table("Name,Drivers,Age", "", storage.format_csi_node),
        r.CSI_STORAGE_CAPACITIES: _build_table(
            "Name,StorageClassName,Capacity", "", storage.format_csi_storage_capacity
        ),
        r.NODES: _build_table(
            "Name,Status,Roles,Age,Version",
            "Internal-IP,External-IP,OS-Image,Kernel-Version,Container-Runtime",
            cluster.format_node,
        ),
        r.NAMESPACES: _build_table("Name,Status,Age", "", cluster.format_namespace),
        r.CONFIG_MAPS: _build_table("Name,Data,Age", "", cluster.format_config_map),
        r.SECRETS: _build_table("Name,Type,Data,Age", "", cluster.format_secret),
        r.SERVICE_ACCOUNTS: _build_table("Name,Secrets,Age", "", cluster.format_service_account),
        r.LIMIT_RANGES: _build_table("Name,Created At", "", cluster.format_name_and_creation),
        r.RESOURCE_QUOTAS: _build_table("Name,Request,Limit,Age", "", cluster.format_resource_quota),
        r.COMPONENT_STATUSES: _build_table("Name,Status,Message,Error", "", cluster.format_component_status),
        r.EVENTS: _build_event_table(cluster.format_event),
        r.EVENTS_V1: _build_event_table(cluster.format_event_v1),
        r.LEASES: _build_table("Name,Holder,Age", "", cluster.format_lease),
        r.PRIORITY_CLASSES: _build_table(
            "Name,Value,Global-Default:boolean,Age,PreemptionPolicy", "", cluster.format_priority_class
        ),
        r.RUNTIME_CLASSES: _build_table("Name,Handler,Age", "", cluster.format_runtime_class),
        r.ROLES: _build_table("Name,Created At", "", cluster.format_name_and_creation),
        r.CLUSTER_ROLES: _build_table("Name,Created At", "", cluster.format_name_and_creation),
        r.ROLE_BINDINGS: _build_table("Name,Role,Age", _SUBJECT_COLUMNS, cluster.format_role_binding),
        r.CLUSTER_ROLE_BINDINGS: _build_table("Name,Role,Age", _SUBJECT_COLUMNS, cluster.format_role_binding),
        r.CERTIFICATE_SIGNING_REQUESTS: _build_table(
            "Name,Age,SignerName,Requestor,RequestedDuration,Condition", "", cluster.format_certificate_signing_request
        ),
        r.CUSTOM_RESOURCE_DEFINITIONS: _build_table(
            "Name,Scope,Versions,Created At",
            "Group,Kind,ShortNames,Established:boolean",
            cluster.format_custom_resource_definition,
        ),
        r.API_SERVICES: _build_table("Name,Service,Available,Age", "", cluster.format_api_service),
        r.MUTATING_WEBHOOK_CONFIGURATIONS: _build_table("Name,Webhooks,Age", "", cluster.format_webhook_configuration),
        r.VALIDATING_WEBHOOK_CONFIGURATIONS: _build_table(
            "Name,Webhooks,Age", "", cluster.format_webhook_configuration
        ),
        r.MUTATING_ADMISSION_POLICIES: _build_table(
            "Name,Mutations,ParamKind,Age", "", cluster.build_policy_formatter("mutations")
        ),
        r.MUTATING_ADMISSION_POLICY_BINDINGS: _build_table(
            "Name,PolicyName,ParamRef,Age", "", cluster.format_admission_policy_binding
        ),
        r.VALIDATING_ADMISSION_POLICIES: _build_table(
            "Name,Validations,ParamKind,Age", "", cluster.build_policy_formatter("validations")
        ),
        r.VALIDATING_ADMISSION_POLICY_BINDINGS: _build_table(
            "Name,PolicyName,ParamRef,Age", "", cluster.format_admission_policy_binding
        ),
        r.FLOW_SCHEMAS: _build_table(
            "Name,PriorityLevel,MatchingPrecedence,DistinguisherMethod,Age,MissingPL", "", cluster.format_flow_schema
        ),
        r.PRIORITY_LEVEL_CONFIGURATIONS: _build_table(
            "Name,Type,NominalConcurrencyShares,Queues,HandSize,QueueLengthLimit,Age",
            "",
            cluster.format_priority_level_configuration,
        ),
        r.RESOURCE_CLAIMS: _build_table("Name,State,Age", "", cluster.format_resource_claim),
        r.RESOURCE_SLICES: _build_table("Name,Node,Driver,Pool,Age", "", cluster.format_resource_slice),
    }.items()
}
