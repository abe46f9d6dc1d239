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

messages = load_proto("dra")

health_messages = load_proto("dra_health")
