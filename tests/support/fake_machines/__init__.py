"""Fake machines for the roles and procedures of the provisioner, in memory and on a virtual clock.

    test ─► `site.Site` ─► `executor`: deploy.py, tasks.py ─┬─► the procedures ─► `remote.FakeRemote` ─┐
                                                            └─► the roles' operations ─► `commands` ───┤
            `world.World`: machines (`host`) and etcd's clusters (`store`) ◄───────────────────────────┘

The deploy, the procedures, the roles and their operations are the real ones. The fake does single steps, and decides
nothing. Its services run with the flags and files that the roles have written (`processes`). `network` records each
call, injects faults, and checks the `invariants` after it. `applications` run on the machines, and `lies` changes a
worker's answers. `contract` has the tests that run against a fake machine and
against a real one.
"""

import pytest

pytest.register_assert_rewrite(f"{__name__}.contract", f"{__name__}.site", f"{__name__}.damage")
