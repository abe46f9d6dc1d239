"""The pure rules of probes: their requests and their verdicts."""
