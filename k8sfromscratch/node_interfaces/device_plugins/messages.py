"""Messages of device plugins (`v1beta1`) and of the kubelet's API for the resources of pods (`v1`).

The field numbers define the wire format. Source: k8s.io/kubelet, the packages deviceplugin/v1beta1 and podresources/v1.
"""

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

VERSION = "v1beta1"
HEALTHY, UNHEALTHY = "Healthy", "Unhealthy"
"""Values of a device's field `health`."""

messages = load_proto(
    """
    message Empty {}
    message DevicePluginOptions { bool pre_start_required = 1; bool get_preferred_allocation_available = 2; }
    message RegisterRequest {
        string version = 1; string endpoint = 2; string resource_name = 3; DevicePluginOptions options = 4;
    }

    message NUMANode { int64 ID = 1; }
    message TopologyInfo { repeated NUMANode nodes = 1; }
    message Device { string ID = 1; string health = 2; TopologyInfo topology = 3; }
    message ListAndWatchResponse { repeated Device devices = 1; }

    message ContainerPreferredAllocationRequest {
        repeated string available_deviceIDs = 1; repeated string must_include_deviceIDs = 2; int32 allocation_size = 3;
    }
    message PreferredAllocationRequest { repeated ContainerPreferredAllocationRequest container_requests = 1; }
    message ContainerPreferredAllocationResponse { repeated string deviceIDs = 1; }
    message PreferredAllocationResponse { repeated ContainerPreferredAllocationResponse container_responses = 1; }

    message ContainerAllocateRequest { repeated string devices_ids = 1; }
    message AllocateRequest { repeated ContainerAllocateRequest container_requests = 1; }
    message Mount { string container_path = 1; string host_path = 2; bool read_only = 3; }
    message DeviceSpec { string container_path = 1; string host_path = 2; string permissions = 3; }
    message CDIDevice { string name = 1; }
    message ContainerAllocateResponse {
        map<string, string> envs = 1; repeated Mount mounts = 2; repeated DeviceSpec devices = 3;
        map<string, string> annotations = 4; repeated CDIDevice cdi_devices = 5;
    }
    message AllocateResponse { repeated ContainerAllocateResponse container_responses = 1; }

    message PreStartContainerRequest { repeated string devices_ids = 1; }
    message PreStartContainerResponse {}
    """,
    package="v1beta1",
)

resource_messages = load_proto(
    """
    message NUMANode { int64 ID = 1; }
    message TopologyInfo { repeated NUMANode nodes = 1; }
    message ContainerDevices { string resource_name = 1; repeated string device_ids = 2; TopologyInfo topology = 3; }
    message ContainerMemory { string memory_type = 1; uint64 size = 2; TopologyInfo topology = 3; }
    message CDIDevice { string name = 1; }
    message ClaimResource {
        repeated CDIDevice cdi_devices = 1; string driver_name = 2; string pool_name = 3; string device_name = 4;
    }
    message DynamicResource {
        string claim_name = 2; string claim_namespace = 3; repeated ClaimResource claim_resources = 4;
    }
    message ContainerResources {
        string name = 1; repeated ContainerDevices devices = 2; repeated int64 cpu_ids = 3;
        repeated ContainerMemory memory = 4; repeated DynamicResource dynamic_resources = 5;
    }
    message PodResources { string name = 1; string namespace = 2; repeated ContainerResources containers = 3; }

    message ListPodResourcesRequest {}
    message ListPodResourcesResponse { repeated PodResources pod_resources = 1; }
    message AllocatableResourcesRequest {}
    message AllocatableResourcesResponse {
        repeated ContainerDevices devices = 1; repeated int64 cpu_ids = 2; repeated ContainerMemory memory = 3;
    }
    message GetPodResourcesRequest { string pod_name = 1; string pod_namespace = 2; }
    message GetPodResourcesResponse { PodResources pod_resources = 1; }
    """,
    package="v1",
)
