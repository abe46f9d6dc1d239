"""NetworkPolicies: decides which connections of a node's pods are allowed, and writes this as nftables tables.

    NetworkPolicies, Pods, Namespaces ─► objects ─► rules ─► chains ─► planner ─► one table for IPv4, one for IPv6
                                         (parsed)  (merged)  (nftables)  (changes)

| module | contents |
|---|---|
| `objects` | NetworkPolicies and Pods, reduced to what decides about connections |
| `ranges` | IP blocks with exceptions, as disjoint ranges |
| `rules` | all rules that apply to a pod, merged: the allowed peers of each port |
| `chains` | the merged rules as nftables chains and sets |
| `planner` | the table of a node. After a change, it computes only the affected parts. |
| `assignments` | the addresses that the CNI plugin has assigned to pods of this node |

A node decides about its own pods: about egress if the client is on the node, and about ingress if the server is.
"""
