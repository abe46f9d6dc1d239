"""Runs Kubernetes' conformance suite, which users have built as the program `e2e.test`, against a cluster.

    e2e.test ─► `suite`: names of the specs ─► `run`: a process for each ─► results.jsonl ─► `page`: docs/conformance.md

The suite's program runs all specs in one process by default. One spec that hangs or ends the process then costs all
results. Here, each spec has its own process, time limit and log.
"""
