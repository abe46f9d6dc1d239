"""The fields of upstream's KubeletConfiguration (kubelet.config.k8s.io/v1beta1), with their types and zero values.

`KubeletConfiguration.parse` rejects a file that has an unknown field, or a value of another type. The kubelet's command
line has the defaults, and decides which values are supported.
"""

from typing import Literal

from pydantic import Field

from k8sfromscratch.core.configuration_model import ConfigurationModel

Duration = str
"""A text such as `1m30s`."""
Quantity = str | int | float


class Anonymous(ConfigurationModel):
    enabled: bool = False


class TokenReviews(ConfigurationModel):
    enabled: bool = False
    cacheTTL: Duration = "0s"


class X509(ConfigurationModel):
    clientCAFile: str = ""


class Authentication(ConfigurationModel):
    anonymous: Anonymous = Anonymous()
    webhook: TokenReviews = TokenReviews()
    x509: X509 = X509()


class AccessReviews(ConfigurationModel):
    cacheAuthorizedTTL: Duration = "0s"
    cacheUnauthorizedTTL: Duration = "0s"


class Authorization(ConfigurationModel):
    mode: str = ""
    webhook: AccessReviews = AccessReviews()


class CrashLoopBackOff(ConfigurationModel):
    maxContainerRestartPeriod: Duration = "0s"


class LogFormat(ConfigurationModel):
    infoBufferSize: Quantity = 0
    splitStream: bool = False


class LogOptions(ConfigurationModel):
    json_: LogFormat = Field(LogFormat(), alias="json")
    text: LogFormat = LogFormat()


class ModuleVerbosity(ConfigurationModel):
    filePattern: str = ""
    verbosity: int = 0


class Logging(ConfigurationModel):
    flushFrequency: Duration | int = 0
    format: str = ""
    options: LogOptions = LogOptions()
    verbosity: int = 0
    vmodule: list[ModuleVerbosity] = []


class MemorySwap(ConfigurationModel):
    swapBehavior: str = ""


class PriorityPeriod(ConfigurationModel):
    priority: int = 0
    shutdownGracePeriodSeconds: int = 0


class ReservedMemory(ConfigurationModel):
    numaNode: int = 0
    limits: dict[str, Quantity] = {}


class Taint(ConfigurationModel):
    key: str = ""
    value: str = ""
    effect: str = ""
    timeAdded: str = ""


class Tracing(ConfigurationModel):
    endpoint: str = ""
    samplingRatePerMillion: int = 0


class UserNamespaces(ConfigurationModel):
    idsPerPod: int = 0


class KubeletConfiguration(ConfigurationModel):
    apiVersion: Literal["kubelet.config.k8s.io/v1beta1"]
    kind: Literal["KubeletConfiguration"]
    address: str = ""
    allowedUnsafeSysctls: list[str] = []
    authentication: Authentication = Authentication()
    authorization: Authorization = Authorization()
    cgroupDriver: str = ""
    cgroupRoot: str = ""
    cgroupsPerQOS: bool = False
    clusterDNS: list[str] = []
    clusterDomain: str = ""
    configMapAndSecretChangeDetectionStrategy: str = ""
    containerLogMaxFiles: int = 0
    containerLogMaxSize: str = ""
    containerLogMaxWorkers: int = 0
    containerLogMonitorInterval: Duration = "0s"
    containerRuntimeEndpoint: str = ""
    contentType: str = ""
    cpuCFSQuota: bool = False
    cpuCFSQuotaPeriod: Duration = "0s"
    cpuManagerPolicy: str = ""
    cpuManagerPolicyOptions: dict[str, str] = {}
    cpuManagerReconcilePeriod: Duration = "0s"
    crashLoopBackOff: CrashLoopBackOff = CrashLoopBackOff()
    defaultPodSysctls: dict[str, str] = {}
    enableContentionProfiling: bool = False
    enableControllerAttachDetach: bool = False
    enableDebugFlagsHandler: bool = False
    enableDebuggingHandlers: bool = False
    enableProfilingHandler: bool = False
    enableServer: bool = False
    enableSystemLogHandler: bool = False
    enableSystemLogQuery: bool = False
    enforceNodeAllocatable: list[str] = []
    eventBurst: int = 0
    eventRecordQPS: int = 0
    evictionHard: dict[str, str] = {}
    evictionMaxPodGracePeriod: int = 0
    evictionMinimumReclaim: dict[str, str] = {}
    evictionPressureTransitionPeriod: Duration = "0s"
    evictionSoft: dict[str, str] = {}
    evictionSoftGracePeriod: dict[str, str] = {}
    failCgroupV1: bool = False
    failSwapOn: bool = False
    featureGates: dict[str, bool] = {}
    fileCheckFrequency: Duration = "0s"
    hairpinMode: str = ""
    healthzBindAddress: str = ""
    healthzPort: int = 0
    httpCheckFrequency: Duration = "0s"
    imageGCHighThresholdPercent: int = 0
    imageGCLowThresholdPercent: int = 0
    imageMaximumGCAge: Duration = "0s"
    imageMinimumGCAge: Duration = "0s"
    imagePullCredentialsVerificationPolicy: str = ""
    imageServiceEndpoint: str = ""
    iptablesDropBit: int = 0
    iptablesMasqueradeBit: int = 0
    kernelMemcgNotification: bool = False
    kubeAPIBurst: int = 0
    kubeAPIQPS: int = 0
    kubeletCgroups: str = ""
    kubeReserved: dict[str, str] = {}
    kubeReservedCgroup: str = ""
    localStorageCapacityIsolation: bool = False
    logging: Logging = Logging()
    makeIPTablesUtilChains: bool = False
    maxOpenFiles: int = 0
    maxParallelImagePulls: int = 0
    maxPods: int = 0
    memoryManagerPolicy: str = ""
    memoryReservationPolicy: str = ""
    memorySwap: MemorySwap = MemorySwap()
    memoryThrottlingFactor: float = 0
    mergeDefaultEvictionSettings: bool = False
    nodeLeaseDurationSeconds: int = 0
    nodeStatusMaxImages: int = 0
    nodeStatusReportFrequency: Duration = "0s"
    nodeStatusUpdateFrequency: Duration = "0s"
    oomScoreAdj: int = 0
    podCIDR: str = ""
    podLogsDir: str = ""
    podPidsLimit: int = 0
    podsPerCore: int = 0
    port: int = 0
    preloadedImagesVerificationAllowlist: list[str] = []
    protectKernelDefaults: bool = False
    providerID: str = ""
    qosReserved: dict[str, str] = {}
    readOnlyPort: int = 0
    registerNode: bool = False
    registerWithTaints: list[Taint] = []
    registryBurst: int = 0
    registryPullQPS: int = 0
    reservedMemory: list[ReservedMemory] = []
    reservedSystemCPUs: str = ""
    resolvConf: str = ""
    rotateCertificates: bool = False
    runOnce: bool = False
    runtimeRequestTimeout: Duration = "0s"
    seccompDefault: bool = False
    serializeImagePulls: bool = False
    serverTLSBootstrap: bool = False
    showHiddenMetricsForVersion: str = ""
    shutdownGracePeriod: Duration = "0s"
    shutdownGracePeriodByPodPriority: list[PriorityPeriod] = []
    shutdownGracePeriodCriticalPods: Duration = "0s"
    singleProcessOOMKill: bool = False
    staticPodPath: str = ""
    staticPodURL: str = ""
    staticPodURLHeader: dict[str, list[str]] = {}
    streamingConnectionIdleTimeout: Duration = "0s"
    syncFrequency: Duration = "0s"
    systemCgroups: str = ""
    systemReserved: dict[str, str] = {}
    systemReservedCgroup: str = ""
    tlsCertFile: str = ""
    tlsCipherSuites: list[str] = []
    tlsMinVersion: str = ""
    tlsPrivateKeyFile: str = ""
    topologyManagerPolicy: str = ""
    topologyManagerPolicyOptions: dict[str, str] = {}
    topologyManagerScope: str = ""
    tracing: Tracing = Tracing()
    userNamespaces: UserNamespaces = UserNamespaces()
    volumePluginDir: str = ""
    volumeStatsAggPeriod: Duration = "0s"
