"""api-address: keeps one IP address on a master whose apiserver is ready. `app` describes how it moves.

An apiserver that stops serves for two more seconds, and the address moves within one. After a master has failed,
another one has the address within 1.4 s. With the provider `docker`, the kubeconfig does not contain the address.
"""
