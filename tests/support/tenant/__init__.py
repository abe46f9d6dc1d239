"""A hostile tenant: a user with the role `edit` who makes each part of a request large.

A *case* sends a few requests, its *steps*, once with the size n and once with 4n. `cases` compares their costs.

| modules | contents |
|---|---|
| `namespace` | the tenant's rights, and the small objects to which its large ones refer |
| `places` | finds the lists, maps and strings of a schema, and makes them large |
| `objects`, `subresources`, `parameters`, `combinations` | the cases |
| `components`, `meter`, `neighbor` | what runs in the processes of a cluster |
| `processes` | starts and measures these processes |

`tests.runners.hostile_tenant` measures processor time in all components. `tests/fast/cluster/security/test_hostile_tenant.py` counts
instructions for a sample.
"""
