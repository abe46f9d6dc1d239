"""Messages of CSI v1: names, types and numbers of the fields in `csi.v1`.

The field numbers define the wire format. protobuf ignores received fields that `proto/csi.proto` lacks. Source: the CSI
specification 1.12, without the services GroupController and SnapshotMetadata. `BoolValue`, `Int64Value` and `Timestamp`
have the wire format of the types in google.protobuf.
"""

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

messages = load_proto("csi")
