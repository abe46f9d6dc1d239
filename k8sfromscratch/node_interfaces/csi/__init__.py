"""Storage drivers: the Container Storage Interface (CSI) 1.x.

`messages` defines the messages, `driver` is the client of a driver's socket, and `server` serves a driver. The kubelet
calls the services Identity and Node, and a storage controller calls the service Controller.
"""
