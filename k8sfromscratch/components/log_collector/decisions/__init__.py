"""Logs for a central store: records with their origin, and the formats of the stores.

records    parses the lines of container logs and journals
formats    builds requests for Loki's push API and for OpenTelemetry (OTLP)
"""
