"""The flags of the control plane's parts, and the files that each part reads."""

from dataclasses import replace
from typing import Any

from k8sfromscratch.component_base.tls.protocol import DEFAULT_SUITES
from k8sfromscratch.components.apiserver.config import ApiServerFlags
from k8sfromscratch.components.controller_manager.config import ControllerManagerFlags
from k8sfromscratch.components.scheduler.config import SchedulerFlags
from k8sfromscratch.embedded.control_plane.config import APISERVER
from k8sfromscratch.machine_tool.layout import (
    API_PORT,
    ENCRYPTION,
    EXTERNAL_ETCD,
    KUBERNETES,
    PKI,
)
from k8sfromscratch.provisioning import sops
from k8sfromscratch.provisioning.cluster.deployment import Machine
from k8sfromscratch.provisioning.files import File, render

LEASE_DURATION_S = 15.0
RENEW_DEADLINE_S = 10.0
RETRY_PERIOD_S = 2.0
HANDOVER_S = 2.0
"""An apiserver that stops serves for this long, while `api_virtual_address` moves to another master."""
AUDIT_POLICY = f"{KUBERNETES}/audit-policy.yaml"
AUTHENTICATION = f"{KUBERNETES}/authentication.yaml"
SCHEDULER_CONFIGURATION = f"{KUBERNETES}/scheduler.yaml"


def describe_apiserver(machine: Machine) -> tuple[ApiServerFlags, list[File]]:
    settings = machine.settings
    pki = machine.pki
    etcd_flags, etcd_files = _describe_etcd(machine)
    inputs = [
        pki.authority(),
        *pki.certificate(f"apiserver-{machine.name}", APISERVER, at="apiserver"),
        *etcd_files,
        *pki.certificate("apiserver-kubelet-client", APISERVER),
        pki.authority("front-proxy-ca"),
        *pki.certificate("front-proxy-client", APISERVER),
        *pki.service_account_keys(APISERVER),
        pki.trusted_authorities(),
        pki.encryption_configuration(APISERVER),
        File(AUDIT_POLICY, render("audit-policy.yaml"), owner=APISERVER),
        *_copy(settings.authentication_config, AUTHENTICATION, APISERVER),
    ]
    flags = ApiServerFlags(
        advertise_address=machine.ips[0],
        secure_port=API_PORT,
        **etcd_flags,
        tls_cert_file=f"{PKI}/apiserver.crt",
        tls_private_key_file=f"{PKI}/apiserver.key",
        tls_cipher_suites=[*DEFAULT_SUITES],
        client_ca_file=f"{PKI}/trusted-ca.crt",
        authorization_mode=["Node", "RBAC"],
        enable_bootstrap_token_auth=settings.kubeadm_join,
        enable_admission_plugins=["NodeRestriction"],
        kubelet_certificate_authority=f"{PKI}/trusted-ca.crt",
        kubelet_client_certificate=f"{PKI}/apiserver-kubelet-client.crt",
        kubelet_client_key=f"{PKI}/apiserver-kubelet-client.key",
        kubelet_preferred_address_types=["InternalIP", "Hostname"],
        etcd_compaction_interval=60 * settings.history_minutes,
        service_account_issuer=[f"https://kubernetes.default.svc.{settings.cluster_domain}"],
        service_account_key_file=[f"{PKI}/sa.pub"],
        service_account_signing_key_file=f"{PKI}/sa.key",
        service_cluster_ip_range=[*map(str, settings.service_ranges)],
        service_node_port_range=settings.node_port_range,
        requestheader_client_ca_file=f"{PKI}/front-proxy-ca.crt",
        requestheader_username_headers=["X-Remote-User"],
        requestheader_group_headers=["X-Remote-Group"],
        requestheader_extra_headers_prefix=["X-Remote-Extra-"],
        proxy_client_cert_file=f"{PKI}/front-proxy-client.crt",
        proxy_client_key_file=f"{PKI}/front-proxy-client.key",
        encryption_provider_config=ENCRYPTION,
        authentication_config=AUTHENTICATION if settings.authentication_config else "",
        audit_policy_file=AUDIT_POLICY,
        audit_log_path="/var/log/kube-apiserver/audit.log",
        audit_log_maxage=30,
        audit_log_maxbackup=10,
        audit_log_maxsize=100,
        shutdown_delay_duration=HANDOVER_S if settings.api_virtual_address else 0,
    )
    lacks_controller = any(master.find_program("kube-controller-manager") for master in machine.deployment.masters)
    if lacks_controller and not machine.find_program("kube-apiserver"):  # pods with needs would wait forever
        flags = replace(flags, disable_admission_plugins=["StartOrderGate"])
    return flags, inputs


def _describe_etcd(machine: Machine) -> tuple[dict[str, Any], list[File]]:
    """Returns the apiserver's flags and files for its store. It prefers the first member that is available."""
    names = ("etcd_cafile", "etcd_certfile", "etcd_keyfile")
    if external := machine.settings.external_etcd:
        sources = {"ca.crt": external.ca_file, "client.crt": external.cert_file, "client.key": external.key_file}
        copies = [_copy(source, f"{EXTERNAL_ETCD}/{name}", APISERVER) for name, source in sources.items()]
        paths = {flag: copy[0].path for flag, copy in zip(names, copies, strict=True) if copy}
        marker = File(f"{EXTERNAL_ETCD}/README", "The apiserver uses an external etcd.\n")
        return {"etcd_servers": external.endpoints, **paths}, [marker, *(file for copy in copies for file in copy)]
    inputs = [machine.pki.authority("etcd/ca"), *machine.pki.certificate("apiserver-etcd-client", APISERVER)]
    addresses = ["127.0.0.1", *(master.address for master in machine.deployment.masters if master is not machine)]
    paths = {flag: file.path for flag, file in zip(names, inputs, strict=True)}
    return {"etcd_servers": [f"https://{address}:2379" for address in addresses], **paths}, inputs


def describe_manager(machine: Machine, owner: str) -> tuple[ControllerManagerFlags, list[File]]:
    settings = machine.settings
    pki = machine.pki
    access = machine.kubeconfig("controller-manager", owner)
    flags = ControllerManagerFlags(
        kubeconfig=access.path,
        controllers=["*", *(("bootstrapsigner", "tokencleaner") if settings.kubeadm_join else ())],
        allocate_node_cidrs=True,
        cluster_cidr=[*map(str, settings.pod_ranges)],
        service_cluster_ip_range=[*map(str, settings.service_ranges)],
        root_ca_file=f"{PKI}/ca.crt",
        cluster_signing_cert_file=f"{PKI}/signer-ca.crt",
        cluster_signing_key_file=f"{PKI}/signer-ca.key",
        use_service_account_credentials=True,
        node_monitor_grace_period=machine.data.node_monitor_grace_period_s or machine.settings.default_grace_period_s,
        **_build_leader_flags(machine),
    )
    # Only our apiserver checks that a user may read what these controllers read. Their roles remain after a switch.
    lacks_checks = any(master.find_program("kube-apiserver") for master in machine.deployment.masters)
    if lacks_checks and not machine.find_program("kube-controller-manager"):
        flags = replace(
            flags, controllers=[*flags.controllers, "-start-order-controller", "-config-history-controller"]
        )
    return flags, [pki.authority(), pki.trusted_authorities(), *pki.signing_authority(owner), access]


def describe_scheduler(machine: Machine, owner: str) -> tuple[SchedulerFlags, list[File]]:
    access = machine.kubeconfig("scheduler", owner)
    profiles = _copy(machine.settings.scheduler_config, SCHEDULER_CONFIGURATION, owner)
    config = SCHEDULER_CONFIGURATION if profiles else ""
    flags = SchedulerFlags(kubeconfig=access.path, config=config, **_build_leader_flags(machine))
    return flags, [machine.pki.trusted_authorities(), access, *profiles]


def _build_leader_flags(machine: Machine) -> dict[str, Any]:
    """Returns the flags for /metrics and for leader election. On slow machines, a leader may not renew its lease within
    the default times and would restart again and again.
    """
    factor = max(1.0, machine.data.timeout_factor)
    return {
        "bind_address": "0.0.0.0" if machine.settings.has_prometheus else str(machine.settings.metrics_address),
        "client_ca_file": f"{PKI}/trusted-ca.crt",
        "leader_elect_lease_duration": LEASE_DURATION_S * factor,
        "leader_elect_renew_deadline": RENEW_DEADLINE_S * factor,
        "leader_elect_retry_period": RETRY_PERIOD_S * factor,
    }


def _copy(source: str | None, path: str, owner: str) -> list[File]:
    """Returns a copy of the control host's file, if a setting names one."""
    return [File(path, sops.read_text(source), owner=owner)] if source else []
