"""Runs generated pods on upstream's kubelet and on ours, and compares what containers and probed servers see.

    seed ─► `pods`, `handlers` ─► `observe` on each kubelet ─► lines ─► differences.yaml

    python -m tests.runners.pod_scenarios.generated             all seeds
    python -m tests.runners.pod_scenarios.generated 7 12        only these

Upstream's results stay in `.cache/generated-pods`, so a second run starts only our kubelet.
"""
