"""Turns the figures of the benchmarks into docs/benchmarks.md. `make bench` calls `run` and then `page`.

run ─► bench_NAME.py ─► table.report ─► results/NAME.json ─► page, plots
"""
