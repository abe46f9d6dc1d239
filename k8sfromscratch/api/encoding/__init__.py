"""Converts objects from and to JSON, YAML and protobuf."""
