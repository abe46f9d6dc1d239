"""Decisions of the apiserver. A request passes the packages in this order:

    authn ─► flowcontrol ─► authz ─► admission ─► verbs, custom, services ─► encryption

`audit` selects what the audit log records, and `aggregation` finds the server for an APIService.
"""
