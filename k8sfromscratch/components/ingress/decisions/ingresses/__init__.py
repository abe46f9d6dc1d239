"""Ingress: converts Ingresses and their Services, endpoints and Secrets to a configuration of nginx.

    annotations of an Ingress ──► annotations.Options ─┐
    Ingresses, Services, EndpointSlices, Secrets ──────┴─► core.network.ingress.routes ──► nginx_config: text and files

An Ingress that cannot be served becomes a `Problem` for its event and does not affect others.
"""
