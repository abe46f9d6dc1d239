"""Runs the apiserver, the controller manager and the scheduler in one process.

    HTTPS ─► apiserver ◄─(direct calls)─ controller manager, scheduler

Each part has the flags, ports, metrics and Leases that it has as a separate process. The controller manager and the
scheduler send the credentials of their kubeconfigs, so the apiserver authorizes and audits them as usual. Their requests
need neither TLS nor HTTP.
"""
