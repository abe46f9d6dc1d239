"""Compares our kubelet with upstream's: the statuses and events of pods that start, fail, are probed and are deleted.

    scenarios.yaml ─► play ─► a kubelet on containerd (`node`, inside `isolation`) ─► summary ─► upstream.json

    python -m tests.runners.pod_scenarios compare           runs our kubelet, and prints the differences
    python -m tests.runners.pod_scenarios record KUBELET    runs upstream's program, and writes upstream.json

conda-forge's package `kubernetes-node` contains upstream's kubelet. `differences.yaml` lists the deliberate differences.
"""
