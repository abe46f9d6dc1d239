"""The protobuf messages of the etcd v3 API: etcdserverpb, mvccpb, authpb, leasepb, v3lockpb and v3electionpb.

Names, types and field numbers are etcd's wire contract.
"""

from k8sfromscratch.core.protocols.rpc.protobuf import load_proto

messages = load_proto("etcd")
