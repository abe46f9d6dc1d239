"""Allocates the devices of device plugins to containers, and reads their descriptions in CDI's format."""
