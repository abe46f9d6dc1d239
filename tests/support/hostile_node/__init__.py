"""Generates what a hostile tenant's images, pods and servers send to the components, in any size.

    cases          what a case is, how it is measured, and when it fails
    servers        the tenant's HTTP server, and the shapes of its answers
    images         indexes, manifests, configurations, and the answers of a registry
    layers         the archives of layers
    pod_answers    probes, hooks, the apiserver's proxy
    logs           logs and termination messages
    dns            packets of pods, and answers of the tenant's name server

`tests.support.tenant` generates the tenant's API requests.
"""
