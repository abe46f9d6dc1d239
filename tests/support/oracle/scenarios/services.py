"""Endpoints, EndpointSlices and mirroring. Upstream's slice controller collects changes for a second."""

import asyncio

from tests.support.oracle.objects import container
from tests.support.oracle.trial import Trial, scenario

service = scenario(quiet_s=2.5)
BOTH = "ep slice"


async def svc(trial: Trial, ports=({"port": 80},), meta=None, **spec):
    await trial.add("svc", "s", {"selector": {"app": "a"}, "ports": list(ports), **spec}, meta)


def listening(**ports):
    return [{**container(), "ports": [{"name": name, "containerPort": number} for name, number in ports.items()]}]


@service
async def svc_ready_and_unready(trial: Trial):
    await svc(trial, meta={"labels": {"x": "y"}})
    await trial.record("empty", BOTH)
    for name, image in (("a", "v1"), ("b", "bad"), ("c", "stuck"), ("d", "v1")):
        await trial.pod(name, image)
    await trial.record("pods", BOTH)
    await trial.report("d", code=0)
    await trial.patch("svc", "s", metadata={"labels": {"x": None, "z": "1"}})
    await trial.record("one ended", BOTH)
    await trial.delete("svc", "s")
    await trial.record("deleted", BOTH)


@service
async def svc_named_ports(trial: Trial):
    await trial.pod("a", containers=listening(web=8080, admin=9000))
    await trial.pod("b", containers=listening(web=8081))
    await trial.pod("c")
    await svc(
        trial,
        [
            {"name": "admin", "port": 90, "targetPort": "admin", "appProtocol": "http"},
            {"name": "web", "port": 80, "targetPort": "web"},
        ],
    )
    await trial.record("three groups", BOTH)


@service
async def svc_order_of_ports(trial: Trial):
    await trial.pod("a")
    await svc(
        trial,
        [
            {"name": "web", "port": 80},
            {"name": "dns", "port": 53, "protocol": "UDP"},
            {"name": "metrics", "port": 9090},
        ],
    )
    await trial.record("ports", "slice")


@service
async def svc_headless(trial: Trial):
    await trial.pod("a", hostname="one", subdomain="s")
    await trial.pod("b", hostname="two", subdomain="other")
    await svc(trial, [], clusterIP="None")
    await trial.record("no ports", BOTH)


@service
async def svc_terminating(trial: Trial):
    await trial.pod("a")
    await svc(trial)
    await trial.settle()
    trial.is_holding = True
    await trial.delete("pod", "a")
    await trial.record("serving", BOTH)
    await trial.report("a", ready=False)
    await trial.record("not serving", BOTH)
    await trial.set("svc", "s", publishNotReadyAddresses=True)
    await trial.record("published", BOTH)


@service
async def svc_many_endpoints(trial: Trial):
    def sizes():
        trial.note("sizes", sorted(len(one.get("endpoints") or ()) for one in trial.all("slice").values()))

    for start in range(0, 110, 10):
        await asyncio.gather(*(trial.pod(f"p{i}", nodeName="shared") for i in range(start, start + 10)))
    await trial.settle()
    await svc(trial)
    await trial.settle()
    sizes()
    await trial.pod("more")
    await trial.settle()
    sizes()
    await trial.set("svc", "s", ports=[{"port": 80, "targetPort": 81}])
    await trial.settle()
    sizes()


@service
async def svc_selector_removed_and_back(trial: Trial):
    await trial.pod("a")
    await svc(trial)
    await trial.settle()
    await trial.set("svc", "s", selector=None)
    await trial.record("removed", BOTH)
    await trial.delete("pod", "a")
    await trial.pod("b")
    await trial.set("svc", "s", selector={"app": "a"})
    await trial.record("back", BOTH)


@service
async def svc_becomes_external_name(trial: Trial):
    await trial.pod("a")
    await svc(trial)
    await trial.settle()
    await trial.set("svc", "s", type="ExternalName", externalName="example.com")
    await trial.record("external", BOTH)


@service
async def svc_mirroring(trial: Trial):
    await svc(trial, selector=None)
    subsets = [
        {
            "addresses": [{"ip": "192.0.2.1", "hostname": "h"}, {"ip": "2001:db8::1"}],
            "notReadyAddresses": [{"ip": "192.0.2.2"}],
            "ports": [{"port": 80}],
        }
    ]
    await trial.add("ep", "s", meta={"labels": {"x": "y"}, "annotations": {"a": "b"}}, subsets=subsets)
    await trial.record("mirrored", BOTH)
    await trial.patch("ep", "s", metadata={"labels": {"endpointslice.kubernetes.io/skip-mirror": "true"}})
    await trial.record("skipped", BOTH)
    await trial.delete("svc", "s")
    await trial.record("Service deleted", BOTH)


@service
async def svc_repairs(trial: Trial):
    await trial.pod("a")
    await svc(trial)
    await trial.settle()
    await trial.patch("slice", next(iter(trial.all("slice"))), endpoints=[{"addresses": ["192.0.2.9"]}])
    await trial.delete("ep", "s")
    await trial.record("repaired", BOTH)


@service
async def svc_traffic_distribution(trial: Trial):
    await trial.nodes(2, ["za", "zb"])
    await trial.pod("a", on="n1")
    await trial.pod("b", "bad", on="n2")
    await svc(trial, trafficDistribution="PreferClose")
    await trial.record("hints", "slice")
    await trial.set("svc", "s", trafficDistribution=None)
    await trial.record("no hints", "slice")


@service
async def svc_pod_of_a_deleted_node(trial: Trial):
    await trial.nodes(1)
    await trial.pod("a", on="n1")
    await trial.settle()
    await trial.delete("node", "n1")
    await trial.settle()
    await svc(trial)
    await trial.record("no node", BOTH)
