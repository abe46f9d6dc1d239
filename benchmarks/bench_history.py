"""Measures what etcd's history costs: disk and memory for each version of an object.

    python benchmarks/bench_history.py [--versions 50000] [--bytes 700]

Writes the same 100 keys again and again, as nodes and leaders do with their Leases, and divides the growth of etcd's
database and memory by the number of versions.
"""

import argparse
import re
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

from k8sfromscratch.core.protocols.etcd.messages import messages as m
from tests.support.programs.etcd_process import EtcdProcess

KEYS = 100
SETTLE_S = 1.0
"""etcd commits its database ten times a second."""


def measure(etcd: EtcdProcess) -> tuple[float, float]:
    """Returns the used bytes of the database, and the resident memory in bytes."""
    with urllib.request.urlopen(f"http://{etcd.endpoint}/metrics") as answer:
        text = answer.read().decode()
    found = [
        re.search(rf"^{name} (\S+)$", text, re.MULTILINE)
        for name in ("etcd_mvcc_db_total_size_in_use_in_bytes", "process_resident_memory_bytes")
    ]
    used, memory = (float(match[1]) for match in found if match)
    return used, memory


def write(etcd: EtcdProcess, versions: int, size: int) -> None:
    put = etcd.channel.unary_unary("/etcdserverpb.KV/Put", m.PutRequest.SerializeToString, m.PutResponse.FromString)
    pending = []
    for number in range(versions):
        key = f"/registry/leases/kube-node-lease/node-{number % KEYS}".encode()
        pending.append(put.future(m.PutRequest(key=key, value=number.to_bytes(8, "big") + bytes(size - 8))))
        if len(pending) == 500:
            for call in pending:
                call.result()
            pending.clear()
    for call in pending:
        call.result()
    time.sleep(SETTLE_S)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", type=int, default=50_000)
    parser.add_argument("--bytes", type=int, default=700, help="size of an object (default: that of a Lease)")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, EtcdProcess(Path(directory)) as etcd:
        write(etcd, 1000, arguments.bytes)
        before = measure(etcd)
        write(etcd, arguments.versions, arguments.bytes)
        disk, memory = (after - old for after, old in zip(measure(etcd), before, strict=True))
        wal = subprocess.run(["du", "-sb", directory], capture_output=True, text=True, check=True).stdout.split()[0]
    print(f"{arguments.versions} versions of {arguments.bytes} bytes")
    print(f"database  {disk / arguments.versions:6.0f} bytes for each version")
    print(f"memory    {memory / arguments.versions:6.0f} bytes for each version")
    print(f"all files of etcd: {int(wal) / 1e6:.0f} MB")


if __name__ == "__main__":
    main()
