"""apiserver-balancer: forwards the connections of a worker's components to an apiserver that is ready.

Each worker has its own on 127.0.0.1, so no address moves between machines, and no machine is needed by all others.
"""
