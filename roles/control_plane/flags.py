"""Flags of the control plane's parts, and the files that the apiserver reads."""

from pathlib import Path
from typing import Any

from pyinfra.context import host

from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.roles import external_etcd
from k8sfromscratch.roles.lib.cluster import get_setting, is_monitored, masters, node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.files import render
from k8sfromscratch.roles.lib.settings import read_setting
from k8sfromscratch.roles.pki import (
    REMOTE,
    certificate,
    encryption_configuration,
    service_account_keys,
    trusted_authorities,
)

LEASE_DURATION_S = 15.0
RENEW_DEADLINE_S = 10.0
RETRY_PERIOD_S = 2.0
HANDOVER_S = 2.0
"""An apiserver that stops serves for this long, while `api_virtual_address` moves to another master."""
AUDIT_POLICY = "/etc/kubernetes/audit-policy.yaml"
AUTHENTICATION = "/etc/kubernetes/authentication.yaml"
SCHEDULER_CONFIGURATION = "/etc/kubernetes/scheduler.yaml"
NO_PROFILES = ["--profiling=false"]
"""The same as the default, but tools that check the CIS benchmark require the flag."""


def apiserver_files(owner: str) -> list[File]:
    return [
        *certificate(f"apiserver-{node_of(host).name}", at="apiserver", owner=owner),
        *(
            external_etcd.list_files()
            if get_setting("external_etcd")
            else certificate("apiserver-etcd-client", at="apiserver-etcd-client", owner=owner, authority="etcd/ca")
        ),
        *certificate("apiserver-kubelet-client", at="apiserver-kubelet-client", owner=owner),
        *certificate("front-proxy-client", at="front-proxy-client", owner=owner, authority="front-proxy-ca"),
        *service_account_keys(owner),
        trusted_authorities(),
        encryption_configuration(owner),
        File(AUDIT_POLICY, render("audit-policy.yaml"), owner=owner, group=owner),
        *(
            [File(AUTHENTICATION, Path(config).read_text(), owner=owner, group=owner)]
            if (config := _authentication_config())
            else []
        ),
    ]


def _authentication_config() -> str:
    """Returns the path of an AuthenticationConfiguration on the control host.

    Returns "" if users sign in with certificates and tokens only.
    """
    return get_setting("authentication_config")


def apiserver_argv() -> list[str]:
    return ApiServerFlags(
        advertise_address=node_of(host).ips[0],
        secure_port=6443,
        **_build_etcd_flags(),
        tls_cert_file=f"{REMOTE}/apiserver.crt",
        tls_private_key_file=f"{REMOTE}/apiserver.key",
        client_ca_file=f"{REMOTE}/trusted-ca.crt",
        authorization_mode=["Node", "RBAC"],
        enable_bootstrap_token_auth=read_setting("kubeadm_join"),
        enable_admission_plugins=["NodeRestriction"],
        kubelet_certificate_authority=f"{REMOTE}/trusted-ca.crt",
        kubelet_client_certificate=f"{REMOTE}/apiserver-kubelet-client.crt",
        kubelet_client_key=f"{REMOTE}/apiserver-kubelet-client.key",
        kubelet_preferred_address_types=["InternalIP", "Hostname"],
        etcd_compaction_interval=60 * get_setting("history_minutes"),
        service_account_issuer=[f"https://kubernetes.default.svc.{host.data.cluster_domain}"],
        service_account_key_file=[f"{REMOTE}/sa.pub"],
        service_account_signing_key_file=f"{REMOTE}/sa.key",
        service_cluster_ip_range=host.data.service_cidr.split(","),
        service_node_port_range=host.data.node_port_range,
        requestheader_client_ca_file=f"{REMOTE}/front-proxy-ca.crt",
        requestheader_username_headers=["X-Remote-User"],
        requestheader_group_headers=["X-Remote-Group"],
        requestheader_extra_headers_prefix=["X-Remote-Extra-"],
        proxy_client_cert_file=f"{REMOTE}/front-proxy-client.crt",
        proxy_client_key_file=f"{REMOTE}/front-proxy-client.key",
        encryption_provider_config="/etc/kubernetes/encryption.yaml",
        authentication_config=AUTHENTICATION if _authentication_config() else "",
        audit_policy_file=AUDIT_POLICY,
        audit_log_path="/var/log/kube-apiserver/audit.log",
        audit_log_maxage=30,
        audit_log_maxbackup=10,
        audit_log_maxsize=100,
        shutdown_delay_duration=HANDOVER_S if get_setting("api_virtual_address") else 0,
    ).argv()


def _build_etcd_flags() -> dict[str, Any]:
    if get_setting("external_etcd"):
        return external_etcd.build_apiserver_flags()
    return {
        "etcd_servers": _etcd_servers(),
        "etcd_cafile": f"{REMOTE}/etcd/ca.crt",
        "etcd_certfile": f"{REMOTE}/apiserver-etcd-client.crt",
        "etcd_keyfile": f"{REMOTE}/apiserver-etcd-client.key",
    }


def _etcd_servers() -> list[str]:
    """Returns the URLs of all etcd members. The one on this machine is first, because the apiserver prefers the first
    that is available.
    """
    own_node = node_of(host)
    others = [master for master in masters() if master != own_node]
    return [f"https://{address}:2379" for address in ("127.0.0.1", *(master.address for master in others))]


def controller_manager_argv(config: File) -> list[str]:
    return ControllerManagerFlags(
        kubeconfig=config.path,
        controllers=["*", *(("bootstrapsigner", "tokencleaner") if read_setting("kubeadm_join") else ())],
        allocate_node_cidrs=True,
        cluster_cidr=host.data.pod_cidr.split(","),
        service_cluster_ip_range=host.data.service_cidr.split(","),
        root_ca_file=f"{REMOTE}/ca.crt",
        cluster_signing_cert_file=f"{REMOTE}/signer-ca.crt",
        cluster_signing_key_file=f"{REMOTE}/signer-ca.key",
        use_service_account_credentials=True,
        node_monitor_grace_period=host.data.node_monitor_grace_period_s,
        **_secure_port(),
        **_build_lease_flags(),
    ).argv()


def scheduler_files(owner: str) -> list[File]:
    """Returns the KubeSchedulerConfiguration if the cluster has one. The setting is a path on the control host."""
    config = get_setting("scheduler_config")
    return [File(SCHEDULER_CONFIGURATION, Path(config).read_text(), owner=owner, group=owner)] if config else []


def scheduler_argv(config: File) -> list[str]:
    profiles = SCHEDULER_CONFIGURATION if scheduler_files(config.owner) else ""
    return SchedulerFlags(kubeconfig=config.path, config=profiles, **_secure_port(), **_build_lease_flags()).argv()


def select_metrics_address() -> str:
    """Returns the address on which controller manager and scheduler serve /healthz and /metrics."""
    return "0.0.0.0" if is_monitored() else get_setting("metrics_address")


def _secure_port() -> dict[str, Any]:
    """Returns the flags for /metrics. Users authenticate with a certificate of the cluster's CAs or with a token."""
    return {
        "bind_address": select_metrics_address(),
        "client_ca_file": f"{REMOTE}/trusted-ca.crt",
    }


def _build_lease_flags() -> dict[str, Any]:
    """Returns the flags for leader election. On slow machines, a leader may not renew its lease within the default
    times and would restart again and again.
    """
    factor = max(1.0, (getattr(host.data, "patience", None) or 1) / 2)
    return {
        "leader_elect_lease_duration": LEASE_DURATION_S * factor,
        "leader_elect_renew_deadline": RENEW_DEADLINE_S * factor,
        "leader_elect_retry_period": RETRY_PERIOD_S * factor,
    }
