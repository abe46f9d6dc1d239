"""Device plugins: the interfaces `v1beta1` between a plugin and the kubelet, and `v1` for the devices of pods.

`messages` defines the messages, and `server` serves a plugin and registers it. The kubelet is the client of a plugin.
"""
