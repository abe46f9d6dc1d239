"""Steps that involve several machines in a fixed order, which pyinfra's operations for single hosts cannot express.

Each module has one or more `cluster.deployment.Procedure`. They are plain Python: `core.lifecycle` decides, and each
machine's `Remote` acts. `deploy.py` and `k8sfromscratch.tasks` place them between the roles.
"""
