"""Generates valid objects with upstream's kube-apiserver, and saves them with its answers.

    KFS_UPSTREAM_APISERVER=DIRECTORY/bin/kube-apiserver python scripts/record_objects.py

`record_answers.py` describes the binary. `tests/support/recorded/data/objects.yaml` contains the seeds. The program adds each field
of the schema to a seed, and each field with its zero value. `tests/support/recorded/data/objects.json` gets a line for each object.
At the end, the program prints the fields that no object has.
"""

import http.client
import ssl
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.decode import field_schema
from tests.support.recorded import generated, object_generator
from tests.support.recorded.generated import Generated, path_of, resource_of, without_volatile
from tests.support.recorded.object_generator import Field, ObjectGenerator, fields_below, fields_in
from tests.support.recorded.upstream import run_upstream

FAILURES_MAX = 2
"""So often the program looks for a valid object with a field, in different kinds."""
SUBRESOURCES = ("status", "ephemeralcontainers")
SET_BY_SERVER = frozenset(
    {"apiVersion", "kind", "managedFields", "selfLink", "deletionTimestamp", "deletionGracePeriodSeconds"}
)


class Recorder:
    def __init__(self, port: int) -> None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self._connection = http.client.HTTPSConnection("127.0.0.1", port, context=context)
        self._learned: dict[Field, object] = {}
        self._failures: dict[tuple[str, Field], int] = {}
        self.missing: dict[Field, str] = {}
        self.found: set[Field] = set()
        self.objects: list[Generated] = []

    def send(self, method: str, path: str, obj: Object | None = None) -> tuple[int, Object]:
        headers = {"Authorization": "Bearer admin-token", "Content-Type": "application/json", "User-Agent": "recorder"}
        self._connection.request(method, path, None if obj is None else orjson.dumps(obj), headers)
        try:
            response = self._connection.getresponse()
        except http.client.RemoteDisconnected:
            return 0, {"message": "upstream's handler ended with a panic"}
        return response.status, orjson.loads(response.read())

    def create_all(self, by_kind: Mapping[str, Sequence[Object]]) -> None:
        for kind, obj in generated.all_objects(by_kind):
            status, answer = self.send("POST", path_of(kind), obj)
            assert status == 201, answer

    def record(self, kind: str, subresource: str, seeds: Sequence[Object], more: Sequence[Object]) -> None:
        """Records `more`, and one object for each field that no recorded object has yet."""
        path = path_of(kind)
        if subresource:
            self.send("POST", path, seeds[-1])
            path = path_of(kind, seeds[-1]["metadata"]["name"], subresource)
            seeds, more = seeds[-1:], [_merge(seeds[-1], fields) for fields in more]

        def send(obj: Object) -> tuple[int, Object]:
            target = f"{path}?dryRun=All&fieldValidation=Strict"
            if not subresource:
                return self.send("POST", target, obj)
            while True:
                version = self.send("GET", path)[1]["metadata"]["resourceVersion"]
                answer = self.send("PUT", target, {**obj, "metadata": {**obj["metadata"], "resourceVersion": version}})
                if answer[0] != 409:  # upstream's own controllers change some objects
                    return answer

        for obj in (*seeds, *more):
            status, answer = send(obj)
            if status in (200, 201):
                self._add(kind, subresource, obj, answer)
            elif obj not in seeds:
                raise SystemExit(f"{kind}: {answer['message']}")
        root = field_schema(resource_of(kind))
        generator = ObjectGenerator(root, self._learned, send)
        for place, field in fields_below(root):
            if field not in self.found and SET_BY_SERVER.isdisjoint(place) and _subresource_of(place) == subresource:
                self._record_field(kind, subresource, generator, seeds, place, field)

    def _record_field(
        self,
        kind: str,
        subresource: str,
        generator: ObjectGenerator,
        seeds: Sequence[Object],
        place: object_generator.Path,
        field: Field,
    ) -> None:
        failures = self._failures.get((subresource, field), 0)
        if failures == FAILURES_MAX:
            return
        for seed in seeds:
            result = generator.add_field(seed, place)
            if not isinstance(result, str):
                sent, answer, target = result
                self._add(kind, subresource, sent, answer)
                empty = generator.empty_field(sent, target)
                if empty is not None:
                    self._add(kind, subresource, *empty)
                return
            self.missing[field] = f"{kind}.{'.'.join(map(str, place))}: {result}"
        self._failures[subresource, field] = failures + 1

    def _add(self, kind: str, subresource: str, sent: Object, answer: Object) -> None:
        self.found |= set(fields_in(field_schema(resource_of(kind)), sent))
        self.objects.append(Generated(kind, subresource, sent, without_volatile(answer)))


def _merge(obj: Object, fields: Object) -> Object:
    return {**obj, **{name: {**obj.get(name, {}), **value} for name, value in fields.items()}}


def _subresource_of(place: object_generator.Path) -> str:
    """The subresource through which clients write a field."""
    if "ephemeralContainers" in place:
        return "ephemeralcontainers"
    return "status" if place[0] == "status" else ""


def main() -> None:
    seeds = generated.load_seeds()
    with tempfile.TemporaryDirectory() as directory, run_upstream(Path(directory)) as port:
        recorder = Recorder(port)
        recorder.create_all(seeds.prepared)
        for kind, first in seeds.seeds.items():
            recorder.record(kind, "", first, seeds.more.get(kind, ()))
        for kind, first in seeds.seeds.items():
            for subresource in set(SUBRESOURCES) & set(resource_of(kind).subresources):
                part = "status" if subresource == "status" else "spec"
                more = [{part: one[part]} for one in seeds.status.get(kind, ()) if part in one]
                recorder.record(kind, subresource, first, more)
    recorder.objects += [Generated(kind, "", obj, None) for kind, obj in generated.all_objects(seeds.later)]
    recorder.objects += [
        Generated(kind, "status", {**seeds.base(kind), "status": obj["status"]}, None)
        for kind, obj in generated.all_objects(seeds.later_status)
    ]
    generated.save_objects(recorder.objects)
    for field, why in recorder.missing.items():
        if field not in recorder.found:
            print(why.replace("\n", " "))
    print(f"{len(recorder.objects)} objects with {len(recorder.found)} fields")


if __name__ == "__main__":
    main()
