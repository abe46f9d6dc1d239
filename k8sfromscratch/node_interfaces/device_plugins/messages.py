"""Messages of device plugins (`v1beta1`) and of the kubelet's API for the resources of pods (`v1`).

The field numbers define the wire format. Source: k8s.io/kubelet, the packages deviceplugin/v1beta1 and podresources/v1.
"""

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

VERSION = "v1beta1"
HEALTHY, UNHEALTHY = "Healthy", "Unhealthy"
"""Values of a device's field `health`."""

messages = load_proto("device_plugins")

resource_messages = load_proto("pod_resources")
