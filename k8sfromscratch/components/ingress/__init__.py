"""Ingress controller: configures nginx for the Ingresses and Gateways of the cluster.

It uses Debian's nginx, because the annotations of published charts describe its directives. All Gateways share the two
pods of nginx, which need 80 MB. Each Gateway has its own Service, whose `targetPort` is this Gateway's port of nginx.

Clusters with simulated nodes run `simulated` instead, which only writes the statuses.
"""
