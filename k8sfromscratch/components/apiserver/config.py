"""The flags of kube-apiserver. The provisioner imports this module, so it must not import other parts of the apiserver."""

from typing import Literal

from k8sfromscratch.api.enablement import check_feature_gates, check_runtime_config
from k8sfromscratch.component_base.flags import Duration, Flags, flag
from k8sfromscratch.component_base.tls.protocol import Version, protocol_of


def _check_suites(names: list[str]) -> None:
    protocol_of("VersionTLS12", names)


class ApiServerFlags(Flags):
    """kube-apiserver serves the Kubernetes API."""

    etcd_servers: list[str] = flag([], description="etcd's client URLs")
    etcd_cafile: str = flag("", description="CA of etcd's certificates")
    etcd_certfile: str = flag("", description="client certificate for etcd")
    etcd_keyfile: str = flag("", description="key of --etcd-certfile")
    etcd_compaction_interval: Duration = flag(
        300.0,
        ge=0,
        description="time for which etcd keeps earlier versions of objects, unless it nears its quota; 0 if another"
        " program compacts them",
    )
    encryption_provider_config: str = flag(
        "", description="EncryptionConfiguration: which resources etcd stores encrypted, and with which keys"
    )
    encryption_provider_config_automatic_reload: bool = flag(
        False, description="apply changes of --encryption-provider-config without a restart"
    )
    tracing_config_file: str = flag(
        "", description="TracingConfiguration: the OpenTelemetry collector that receives the steps of requests"
    )
    event_ttl: Duration = flag(3600.0, gt=0, description="time after which Events are deleted")
    watch_cache: bool = flag(True, description="no effect: the watch cache always answers reads")

    bind_address: str = flag("0.0.0.0", description="address to listen on")
    secure_port: int = flag(6443, ge=0, le=65535, description="port to listen on; 0 lets the system choose")
    advertise_address: str = flag(
        "", description="address for other machines; by default --bind-address, or the address of the default route"
    )
    external_hostname: str = flag("", description="host name in the discovery documents")
    cert_dir: str = flag(
        "/var/run/kubernetes",
        description="without --tls-cert-file: directory of apiserver.crt and apiserver.key, created if both are missing",
    )
    tls_cert_file: str = flag("", description="certificate of the server, with its chain")
    tls_private_key_file: str = flag("", description="key of --tls-cert-file")

    tls_min_version: Version = flag("VersionTLS12", description="oldest TLS version that clients may use")
    tls_cipher_suites: list[str] = flag(
        [],
        check=_check_suites,
        description="cipher suites by upstream's names; by default those without CBC that have forward secrecy",
    )

    disable_http2_serving: bool = flag(False, description="offer only HTTP/1.1")
    http2_max_streams_per_connection: int = flag(
        0, ge=0, le=10_000, description="largest number of concurrent requests on one HTTP/2 connection; 0 means 100"
    )

    client_ca_file: str = flag("", description="CA of client certificates: CN is the user, O are the groups")
    token_auth_file: str = flag("", description='CSV of static tokens: token,user,uid,"group1,group2"')
    enable_bootstrap_token_auth: bool = flag(
        False, description="accept bootstrap tokens (Secrets of that type in kube-system)"
    )
    anonymous_auth: bool = flag(True, description="accept requests without credentials, as the user system:anonymous")
    authentication_config: str = flag(
        "", description="AuthenticationConfiguration: OIDC issuers whose tokens identify users; changes are applied"
    )
    oidc_issuer_url: str = flag("", description="OIDC issuer whose ID tokens identify users (https)")
    oidc_client_id: str = flag("", description="audience of the ID tokens; required with --oidc-issuer-url")
    oidc_ca_file: str = flag("", description="CA of the issuer's certificate; by default the system's CAs")
    oidc_username_claim: str = flag("sub", description="claim with the user's name")
    oidc_username_prefix: str = flag(
        "", description="prefix of user names; - for none. The default for claims other than email is ISSUER#"
    )
    oidc_groups_claim: str = flag("", description="claim with the user's groups: a string or a list of strings")
    oidc_groups_prefix: str = flag("", description="prefix of groups")
    oidc_required_claim: list[str] = flag([], description="KEY=VALUE: claims that ID tokens must have")
    oidc_signing_algs: list[str] = flag(["RS256"], description="accepted signature algorithms of ID tokens")
    requestheader_client_ca_file: str = flag("", description="CA of front proxies that may name users in headers")
    requestheader_allowed_names: list[str] = flag(
        [], description="common names of front proxies; if empty, every certificate of that CA is accepted"
    )
    requestheader_username_headers: list[str] = flag([], description="headers with the user's name")
    requestheader_group_headers: list[str] = flag([], description="headers with groups")
    requestheader_extra_headers_prefix: list[str] = flag(
        [], description="prefixes of headers with extra attributes of the user"
    )
    proxy_client_cert_file: str = flag("", description="client certificate for extension apiservers")
    proxy_client_key_file: str = flag("", description="key of --proxy-client-cert-file")

    service_account_issuer: list[str] = flag(
        [], description="issuers of service-account tokens: new tokens have the first one, and all are accepted"
    )
    service_account_key_file: list[str] = flag(
        [], description="public keys, private keys or certificates that verify service-account tokens"
    )
    service_account_signing_key_file: str = flag("", description="private key that signs service-account tokens")
    service_account_jwks_uri: str = flag("", description="URL of the issuer's keys, if another server publishes them")
    api_audiences: list[str] = flag([], description="accepted audiences of tokens; by default the issuer")
    service_account_max_token_expiration: Duration = flag(
        0.0, ge=0, description="longest lifetime of a service-account token; 0 for no limit"
    )
    service_account_extend_token_expiration: bool = flag(
        True, description="tokens in pods are valid for a year, for clients that do not read renewed ones"
    )

    authorization_mode: list[str] = flag(
        ["AlwaysAllow"],
        description="authorizers in the order of their use: Node, RBAC, AlwaysAllow, AlwaysDeny",
    )
    enable_admission_plugins: list[str] = flag([], description="admission plugins in addition to the default ones")
    disable_admission_plugins: list[str] = flag([], description="default admission plugins that are turned off")
    admission_control_config_file: str = flag(
        "", description="AdmissionConfiguration: settings of admission plugins (EventRateLimit)"
    )
    allow_privileged: bool = flag(False, description="no effect: PodSecurity decides about privileged pods")

    service_cluster_ip_range: list[str] = flag(
        ["10.96.0.0/12"], description="range of cluster IPs, or one range for each IP family"
    )
    service_node_port_range: str = flag("30000-32767", description="range of node ports")
    endpoint_reconciler_type: str = flag(
        "lease",
        description="how the apiservers write the endpoints of the Service kubernetes: lease or none (unchanged)",
    )

    kubelet_client_certificate: str = flag("", description="client certificate for kubelets")
    kubelet_client_key: str = flag("", description="key of --kubelet-client-certificate")
    kubelet_certificate_authority: str = flag("", description="CA of kubelets' certificates")
    kubelet_preferred_address_types: list[str] = flag(
        ["Hostname", "InternalDNS", "InternalIP", "ExternalDNS", "ExternalIP"],
        description="types of node addresses for connections to kubelets, in order of preference",
    )
    enable_aggregator_routing: bool = flag(
        False,
        description="connect to webhooks and extension apiservers at a Service's endpoint instead of its cluster IP",
    )

    audit_policy_file: str = flag("", description="audit Policy: which requests are logged, and with which details")
    audit_log_path: str = flag("", description="file for audit events; - for the standard output")
    audit_log_format: Literal["json"] = flag("json", description="only json: each line is one event")
    audit_log_maxsize: int = flag(0, ge=0, description="megabytes after which the audit log is rotated; 0 means 100")
    audit_log_maxage: int = flag(0, ge=0, description="days after which rotated audit logs are deleted; 0 means never")
    audit_log_maxbackup: int = flag(0, ge=0, description="number of rotated audit logs that are kept; 0 means all")
    audit_webhook_config_file: str = flag(
        "", description="kubeconfig of the server that receives audit events in batches"
    )

    max_requests_inflight: int = flag(
        400, ge=0, description="seats for concurrent requests, which the priority levels share; 0 for no limit"
    )
    max_mutating_requests_inflight: int = flag(
        200, ge=0, description="further seats, added to --max-requests-inflight; 0 for no limit at all"
    )
    workers: int = flag(
        1,
        ge=1,
        description="number of processes that serve requests; each uses one core, and has its own caches and limits",
    )
    delete_collection_workers: int = flag(
        16, gt=0, description="number of objects of a collection that are deleted at the same time"
    )
    feature_gates: dict[str, bool] = flag(
        {},
        check=check_feature_gates,
        description="features as NAME=true or NAME=false; only the defaults of the release are accepted",
    )
    runtime_config: dict[str, bool] = flag(
        {},
        check=check_runtime_config,
        description="API versions as GROUP/VERSION=true or =false; the stable ones are on, and only resource.k8s.io/v1beta1"
        " and resource.k8s.io/v1beta2 can be turned on, also by api/all=true",
    )
    shutdown_delay_duration: Duration = flag(
        0.0,
        ge=0,
        description="time between the failure of /readyz and the end, in which load balancers stop sending requests",
    )
    profiling: bool = flag(False, description="serve /debug/pprof to authorized users")
    v: int = flag(0, description="verbosity of the log; 4 or more logs each request")

    def check(self) -> None:
        for cert, key in (
            ("tls_cert_file", "tls_private_key_file"),
            ("etcd_certfile", "etcd_keyfile"),
            ("kubelet_client_certificate", "kubelet_client_key"),
            ("proxy_client_cert_file", "proxy_client_key_file"),
        ):
            if bool(getattr(self, cert)) != bool(getattr(self, key)):
                raise ValueError(f"--{cert.replace('_', '-')} and --{key.replace('_', '-')} must be specified together")
        if not self.etcd_servers:
            raise ValueError("--etcd-servers is required")
        if self.encryption_provider_config_automatic_reload and not self.encryption_provider_config:
            raise ValueError(
                "--encryption-provider-config-automatic-reload must be set with --encryption-provider-config"
            )
        if bool(self.oidc_issuer_url) != bool(self.oidc_client_id):
            raise ValueError("--oidc-issuer-url and --oidc-client-id must be specified together")
        if self.authentication_config and self.oidc_issuer_url:
            raise ValueError("--authentication-config and --oidc-* cannot be specified together")
        if self.workers > 1 and self.audit_log_path == "-":
            raise ValueError("--workers would mix the lines of --audit-log-path=-: name a file")
        if self.endpoint_reconciler_type not in ("lease", "none"):
            raise ValueError("--endpoint-reconciler-type must be lease or none")

    @property
    def node_ports(self) -> tuple[int, int]:
        """The first and the last node port. Raises ValueError."""
        first, dash, last = self.service_node_port_range.partition("-")
        if not (dash and first.isdigit() and last.isdigit() and 0 < int(first) <= int(last) < 65536):
            raise ValueError(
                f"--service-node-port-range must have the form FIRST-LAST, not {self.service_node_port_range!r}"
            )
        return int(first), int(last)
