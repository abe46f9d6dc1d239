"""Usage of processors and memory: from a node's counters to the API metrics.k8s.io.

kubelet                 /metrics/resource, in Prometheus's text format       exposition
apiserver               two readings of each node ─► rates                   usage
kubectl top, HPA        NodeMetrics and PodMetrics                           objects
"""
