"""Measures the processor time of the apiserver's own code for each request. It runs in one process with storage in
memory, so the result is also valid on a busy machine.

python benchmarks/bench_apiserver_cpu.py [--profile create|get|patch|list]      also prints a profile of one of them

`encode` is the first list in protobuf, and `protobuf` a later one.

With `--baseline CHECKOUT`, it compares two whole apiservers instead, with TLS, upstream's etcd and the flags of the roles.
They get short batches of requests in turns. It exits with 1 if the median ratio of a verb is above 1.03.
"""

import argparse
import asyncio
import cProfile
import pstats
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import orjson
from loads import http_load
from loads.http_load import pod, pod_name
from peers.apiservers import CLIENT_TOKEN, Cluster, Peer, running

from k8sfromscratch.api.encoding.protobuf_messages import MEDIA_TYPE as PROTOBUF
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK

PODS = "/api/v1/namespaces/default/pods"
COUNT = 2000
ROUNDS, RATIO_MAX = 60, 1.03
MERGE, TABLE = "application/merge-patch+json", "application/json;as=Table;v=v1;g=meta.k8s.io"


async def measure_all(profiled: str) -> None:
    env = Env()
    server = embedded(LocalStorage.memory(env), env, signing_key=pki.make_key())
    await server.start()

    async def call(
        method: str, path: str, body: Any = None, content_type: str = "application/json", accept: str = ""
    ) -> None:
        headers = {"content-type": content_type, "accept": accept, "user-agent": "bench"}
        response = await server.handle(
            Request(method, path, {}, headers, b"" if body is None else orjson.dumps(body), direct_user=LOOPBACK)
        )
        assert isinstance(response, Response) and response.status < 300, response
        await asyncio.sleep(0)  # lets the watch cache process the change

    async def measure(name: str, count: int, one: Callable[[int], Awaitable[None]]) -> None:
        profile = cProfile.Profile() if name == profiled else None
        start_s = time.process_time()
        if profile is not None:
            profile.enable()
        for index in range(count):
            await one(index)
        if profile is not None:
            profile.disable()
        print(f"{name:10} {(time.process_time() - start_s) / count * 1e6:9.0f} µs")
        if profile is not None:
            pstats.Stats(profile).sort_stats("tottime").print_stats(60)

    await call("POST", "/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "default"}})
    await measure("create", COUNT, lambda i: call("POST", PODS, pod(i)))
    await measure("get", COUNT, lambda i: call("GET", f"{PODS}/{pod_name(i)}"))
    await measure(
        "patch",
        COUNT,
        lambda i: call("PATCH", f"{PODS}/{pod_name(i)}", {"metadata": {"annotations": {"x": str(i)}}}, MERGE),
    )
    await measure("list", 20, lambda i: call("GET", PODS))
    await measure("table", 5, lambda i: call("GET", PODS, accept=TABLE))
    await measure("encode", 1, lambda i: call("GET", PODS, accept=PROTOBUF))
    await measure("protobuf", 20, lambda i: call("GET", PODS, accept=PROTOBUF))
    await server.stop()


def measure_batch_s(cluster: Cluster, verb: str, number: int) -> float:
    """Returns the apiserver's processor time for each request. `schedstat` counts nanoseconds, and `stat` only ticks."""

    def read_s() -> float:
        threads = Path(f"/proc/{cluster.apiserver.pid}/task").glob("*/schedstat")
        return sum(int(each.read_text().split()[0]) for each in threads) / 1e9

    target, path = http_load.Target(cluster.port, str(cluster.ca_file), CLIENT_TOKEN), http_load.PODS
    indexes = range(50 * number, 50 * (number + 1))
    requests = {
        "create": [target.request("POST", path, pod(index)) for index in indexes],
        "get": [target.request("GET", f"{path}/{pod_name(index)}") for index in indexes] * 4,
        "list": [target.request("GET", path)] * 4,
    }[verb]
    before_s = read_s()
    http_load.one_by_one(target, requests)
    return (read_s() - before_s) / len(requests)


def compare(baseline: Path) -> bool:
    """Returns whether all verbs meet the target."""
    with ExitStack() as stack:
        clusters, ratios = [], []
        for checkout in (Path(__file__).parents[1], baseline):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            clusters.append(stack.enter_context(running(Peer.OURS, folder, checkout=checkout)))
        for verb in ("create", "get", "list"):
            pairs = []
            for number in range(ROUNDS):
                order = (-1) ** number
                pairs.append([measure_batch_s(each, verb, number) for each in clusters[::order]][::order])
            low, ratio, high = statistics.quantiles(ours / theirs for ours, theirs in pairs)
            ours_us, theirs_us = (statistics.median(times) * 1e6 for times in zip(*pairs, strict=True))
            print(
                f"{verb:7} {ours_us:6.0f} against {theirs_us:6.0f} µs: {ratio:.3f}, quartiles {low:.2f} and {high:.2f}"
            )
            ratios.append(ratio)
    return max(ratios) <= RATIO_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument(
        "--profile", choices=["create", "get", "patch", "list", "table", "encode", "protobuf"], default=""
    )
    parser.add_argument("--baseline", type=Path, metavar="CHECKOUT")
    arguments = parser.parse_args()
    if arguments.baseline:
        sys.exit(not compare(arguments.baseline))
    asyncio.run(measure_all(arguments.profile))


if __name__ == "__main__":
    main()
