"""The formats and limits of what a cluster reports: metrics, traces, logs and events."""
