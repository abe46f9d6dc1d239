"""Fake machines for the procedures of the provisioner, in memory and on a virtual clock.

    test ─► `site.Site` ─► `executor`: the real deploy.py and tasks.py ─┬─► the real procedures ─► `remote.FakeRemote`
                                                                        └─► `roles`, short stand-ins      │
            `world.World`: machines (`host`) and etcd's clusters (`store`) ◄──────────────────────────────┘

The fake does single steps, and decides nothing. `network` records each call, injects faults, and checks the
`invariants` after it. `contract` has the tests that run against a fake machine and against a real one.
"""

import pytest

pytest.register_assert_rewrite(f"{__name__}.contract", f"{__name__}.site", f"{__name__}.damage")
