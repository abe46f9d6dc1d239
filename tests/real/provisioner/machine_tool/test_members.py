"""Real members of etcd join, are replaced, move and leave. Each run is killed after its first effect, so every step and
every half of a step is followed by a new run.
"""

import shutil

import pytest

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from k8sfromscratch.provisioning.model.decisions.membership import plan_members
from k8sfromscratch.provisioning.model.decisions.topology import Action, Refused, Role
from tests.support.programs.etcd_cluster import until
from tests.support.provisioner.machine_tool.members import NETWORK, Processes
from tests.support.provisioner.machine_tool.members import masters as masters

JOIN = ["add", "remove", "add", "start", "promote"]
"""The first learner never starts, because its run is killed. The next run removes it."""
KEY = b"kept"


@pytest.mark.timeout(900)
def test_masters_join_are_replaced_move_and_leave(masters: Processes) -> None:
    masters.add(1)
    assert masters.deploy() == ["start"]
    until(lambda: masters.call(masters.boxes["m1"], "KV/Put", m.PutRequest(key=KEY), m.PutResponse), "a write")

    masters.add(2, 3)
    assert masters.deploy() == JOIN * 2
    before = masters.wait_for_voters("m1", "m2", "m3")

    # The founder loses its disk. Its unit must not create a cluster again.
    first = masters.boxes["m1"]
    first.stop()
    shutil.rmtree(first.data)
    masters.launch("m1", {})
    assert first.process.wait() != 0 and not (first.data / "db").exists()
    first.process = None
    assert masters.deploy() == ["remove", *JOIN]
    after = masters.wait_for_voters("m1", "m2", "m3")
    assert after.cluster_id == before.cluster_id and len({each.id for each in (*before.members, *after.members)}) == 4

    masters.boxes["m2"].address = f"{NETWORK}.4"
    assert [effect for effect in masters.deploy() if effect != "elect"] == ["start", "start", "move"]
    leader = next(each.name for each in masters.wait_for_voters("m1", "m2", "m3").members if each.is_leader)

    staying, *leaving = sorted(masters.boxes, key=lambda name: name == leader)
    for name in leaving:
        masters.boxes[name].role = Role.FORMER
    masters.boxes[staying].stop()
    with pytest.raises(Refused, match=f"would lose its quorum.*repair {staying} first"):
        plan_members(until(lambda: (found := masters.observe()).etcd and found, "a quorum"))
    masters.launch(staying, {})
    masters.wait_for_voters("m1", "m2", "m3")
    assert [effect for effect in masters.deploy() if effect != "elect"] == ["remove", "remove"]
    masters.wait_for_voters(staying)

    # A removed member returns with its old data.
    masters.boxes[leader].role = Role.MASTER
    assert [step.action for step in plan_members(masters.observe()).joins] == [
        Action.DISCARD,
        Action.JOIN,
        Action.PROMOTE,
    ]
    assert masters.deploy() == ["discard", *JOIN]
    # The member rejects this request until it has applied its own promotion.
    response = until(
        lambda: masters.call(masters.boxes[leader], "KV/Range", m.RangeRequest(key=KEY), m.RangeResponse), "a response"
    )
    assert [pair.key for pair in response.kvs] == [KEY]
