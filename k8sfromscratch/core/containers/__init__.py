"""Converts a pod into the configuration of its sandbox, containers and cgroups."""
