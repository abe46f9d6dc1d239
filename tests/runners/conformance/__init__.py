"""Runs Kubernetes' end-to-end tests, the program `e2e.test`, on the lab.

    folder with upstream's programs ─► `images` ─► `mirror` ─► the lab's nodes
    e2e.test ─► `suite`: names of the specs ─► `run`: batches ─► results.jsonl ─► `page`: docs/conformance.md

The suite's program runs all specs in one process by default. One spec that hangs or ends the process then costs all
results. Here, each process gets a few specs and a time limit.
"""
