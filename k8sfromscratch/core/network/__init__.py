"""Decisions of the network components: overlay entries (flannel), packet rules (kube-proxy), load balancers,
NetworkPolicies, Ingresses and Gateways.
"""
