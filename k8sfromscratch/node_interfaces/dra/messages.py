"""Messages of drivers for dynamic resource allocation, and of their reports about the health of devices.

The versions `v1` and `v1beta1` of the service have the same messages. The field numbers define the wire format. Source:
k8s.io/kubelet, the packages dra/v1 and dra-health/v1alpha1.
"""

from collections.abc import Mapping

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

PLUGIN_KIND = "DRAPlugin"
"""The type with which a driver registers at the kubelet."""

SERVICES: Mapping[str, str] = {
    "v1.DRAPlugin": "k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin",
    "v1beta1.DRAPlugin": "k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin",
}
"""The name in the driver's registration -> the full name of the gRPC service. The best version comes first."""

HEALTH_SERVICE = "v1alpha1.DRAResourceHealth"

messages = load_proto(
    """
    message Claim { string namespace = 1; string uid = 2; string name = 3; }
    message Device {
        repeated string request_names = 1; string pool_name = 2; string device_name = 3; repeated string cdi_device_ids = 4;
    }

    message NodePrepareResourcesRequest { repeated Claim claims = 1; }
    message NodePrepareResourceResponse { repeated Device devices = 1; string error = 2; }
    message NodePrepareResourcesResponse { map<string, NodePrepareResourceResponse> claims = 1; }

    message NodeUnprepareResourcesRequest { repeated Claim claims = 1; }
    message NodeUnprepareResourceResponse { string error = 1; }
    message NodeUnprepareResourcesResponse { map<string, NodeUnprepareResourceResponse> claims = 1; }
    """,
    package="k8s.io.kubelet.pkg.apis.dra.v1",
)

health_messages = load_proto(
    """
    enum HealthStatus { UNKNOWN = 0; HEALTHY = 1; UNHEALTHY = 2; }
    message DeviceIdentifier { string pool_name = 1; string device_name = 2; }
    message DeviceHealth { DeviceIdentifier device = 1; HealthStatus health = 2; int64 last_updated_time = 3; }
    message NodeWatchResourcesRequest {}
    message NodeWatchResourcesResponse { repeated DeviceHealth devices = 1; }
    """,
    package="v1alpha1",
)
