"""The program of a pod that makes a call of each kind at a fixed interval. It has none of our modules.

    python caller.py SECONDS KIND=ADDRESS…

Each call has its own connection and thread, so a call that hangs delays no other. It prints a line when it ends:

    KIND NUMBER SECONDS ok|late|failed      NUMBER is the time at which it began, in nanoseconds of the clock that a lab shares

A write stores its NUMBER. The benchmark can thus look for the acknowledged ones.
"""

import http.client
import importlib
import json
import socket
import ssl
import sys
import threading
import time
from contextlib import closing
from functools import cache
from pathlib import Path

LIMIT_S = 1.0
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
QUESTION = b"\x03web\x07default\x03svc\x07cluster\x05local\x00\x00\x01\x00\x01"


def get_page(address: str, number: int) -> bool:
    with closing(http.client.HTTPConnection(address, timeout=LIMIT_S)) as connection:
        connection.request("GET", "/", headers={"Host": "web.test"})
        return connection.getresponse().read().startswith(b"web-")


def resolve(address: str, number: int) -> bool:
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(LIMIT_S)
        client.sendto(b"\x00\x01\x01\x00\x00\x01" + bytes(6) + QUESTION, (address, 53))
        return client.recv(512)[6:8] == b"\x00\x01"  # the number of answers


@cache
def create_tls() -> ssl.SSLContext:
    return ssl.create_default_context(cafile=ACCOUNT / "ca.crt")


def write_object(address: str, number: int) -> bool:
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": "application/json"}
    body = json.dumps({"metadata": {"name": str(number), "labels": {"app": "written"}}})
    with closing(http.client.HTTPSConnection(address, timeout=LIMIT_S, context=create_tls())) as connection:
        connection.request("POST", "/api/v1/namespaces/default/configmaps", body, headers)
        return connection.getresponse().status == 201


def commit_row(address: str, number: int) -> bool:
    """libpq's shortest time limit is 2 s. `call` marks a result after 1 s as late."""
    driver = importlib.import_module("psycopg2")
    try:
        with closing(
            driver.connect(host=address, user="postgres", connect_timeout=2, tcp_user_timeout=2000)
        ) as session:
            session.cursor().execute("insert into numbers values (%s)", (number,))
            session.commit()
    except driver.Error:
        return False
    return True


KINDS = {"service": get_page, "ingress": get_page, "dns": resolve, "write": write_object, "commit": commit_row}


def call(kind: str, address: str) -> None:
    number = time.time_ns()
    try:
        is_done = KINDS[kind](address, number)
    except (OSError, http.client.HTTPException):
        is_done = False
    took_s = time.time() - number / 1e9
    in_time = "ok" if took_s <= LIMIT_S else "late"
    result = in_time if is_done else "failed"
    sys.stdout.write(f"{kind} {number} {took_s:.3f} {result}\n")
    sys.stdout.flush()


def main() -> None:
    while True:
        for word in sys.argv[2:]:
            threading.Thread(target=call, args=word.split("="), daemon=True).start()
        time.sleep(float(sys.argv[1]))


if __name__ == "__main__":
    main()
