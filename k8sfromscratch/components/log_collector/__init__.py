"""Sends the logs of a node to a central store: Loki, or an OpenTelemetry collector.

    container logs ─┐
    files of pods  ─┼─► batch ─► store accepts it ─► positions are saved ─► next batch
    journals       ─┘

The next batch begins only after the store has accepted the last one. The collector therefore loses nothing if it, the
store or the machine restarts: it sends the records since the last saved position again. Loki ignores such repetitions.

Lines of files in containers get a new time, so Loki stores their repetitions. `app` is the pod's label
`app.kubernetes.io/name`, `app` or `k8s-app`.

The collector keeps the default limits of Loki and of OpenTelemetry's collector. A request with several records has at
most 1 MiB, and is divided again after three answers 429 or 500. A line above 256 KiB is sent in parts, each one
nanosecond after the previous one. The value of a label is cut at 2,048 bytes.
"""
