"""Authorization: the apiserver calls `chain` to decide whether a user may send a request.

`rbac` and `node` are the authorizers. `impersonation` decides whether a user may act as another one.
"""
