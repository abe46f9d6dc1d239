"""The provisioner: installs Kubernetes on machines, and operates it. The machine that runs it is the *control host*.

Each feature has one folder with its procedures, and its pure functions in `decisions`. Imports only point down the
table in ARCHITECTURE.md, from `commands` to `model`.

A procedure does what needs an order between machines. It is plain Python: a module of `decisions` decides, and each
machine's `Remote` acts. `deploy.py` and `k8sfromscratch.tasks` place the procedures between the roles.
"""
