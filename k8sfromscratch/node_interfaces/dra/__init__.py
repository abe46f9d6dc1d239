"""Dynamic resource allocation: the interface between the kubelet and the drivers of devices.

`messages` defines the messages, and `server` serves a driver and registers it. The kubelet is the client of a driver.
"""
