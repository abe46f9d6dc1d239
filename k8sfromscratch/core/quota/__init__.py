"""ResourceQuotas: the `usage` of an object, the `scopes` of a quota, and exact `amounts`.

The apiserver charges each request, and the controller manager counts all objects again.
"""
