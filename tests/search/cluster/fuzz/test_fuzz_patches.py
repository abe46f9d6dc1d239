"""Sends random patches and selectors to a Deployment:

wrong values at existing paths, misplaced directives, invalid selectors.

No patch can cause an internal error. A rejected patch must not change the object. After an accepted patch, the object
must be valid.
"""

import asyncio
import json
from typing import Any

from hypothesis import example, given, settings
from hypothesis import strategies as st

from k8sfromscratch.component_base.http.messages import Request, Response
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.components.apiserver.embedded import embedded
from k8sfromscratch.components.etcd.in_process.local import LocalStorage
from k8sfromscratch.core.identity.access import LOOPBACK
from tests.support.faults.virtual import VirtualLoop, virtual_env

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
DEPLOYMENT: dict[str, Any] = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "d", "labels": {"a": "b"}, "annotations": {"n": "1"}, "finalizers": ["example.com/hold"]},
    "spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"a": "b"}},
        "template": {
            "metadata": {"labels": {"a": "b"}},
            "spec": {
                "containers": [
                    {
                        "name": "one",
                        "image": "i:1",
                        "ports": [{"containerPort": 80}],
                        "env": [{"name": "X", "value": "1"}],
                        "args": ["p", "q"],
                    },
                    {"name": "two", "image": "i:2", "resources": {"requests": {"cpu": "100m"}}},
                ],
                "volumes": [{"name": "v", "emptyDir": {}}],
                "tolerations": [{"key": "k", "operator": "Exists"}],
            },
        },
    },
}


def _list_pointers(value: Any, at: str = "") -> list[str]:
    """Returns the paths of all values in the object (RFC 6901), and paths of missing values next to them."""
    found = [at, f"{at}/none"]
    items = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, child in items:
        found += _list_pointers(child, f"{at}/{key}")
    return [*found, f"{at}/-", f"{at}/99"] if isinstance(value, list) else found


_LEAVES = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**70), 2**70),
    st.floats(allow_nan=False, allow_infinity=False),
    st.text(max_size=6),
    st.just({}),
    st.just([]),
)
_DIRECTIVES = st.sampled_from(
    [
        {"$patch": "delete"},
        {"$patch": "replace"},
        {"$patch": "merge"},
        {"$patch": "nonsense"},
        {"$patch": 3},
        {"$retainKeys": ["name"]},
        {"$retainKeys": "name"},
        {"$setElementOrder/containers": [{"name": "two"}, {"name": "one"}]},
        {"$setElementOrder/containers": [{}]},
        {"$setElementOrder/containers": 7},
        {"$deleteFromPrimitiveList/finalizers": ["example.com/hold"]},
        {"$deleteFromPrimitiveList/args": "p"},
        {"name": "one", "$patch": "delete"},
        {"$patch": "delete", "name": None},
    ]
)


@st.composite
def _draw_changed_object(draw: st.DrawFn, value: Any = DEPLOYMENT) -> Any:
    """Draws a part of the object with missing fields, replaced values and directives."""
    choice = draw(st.integers(0, 9))
    if choice == 0:
        return draw(_LEAVES)
    if choice == 1 and isinstance(value, dict):
        return {**value, **draw(_DIRECTIVES)}
    if isinstance(value, dict):
        kept = draw(st.lists(st.sampled_from(sorted(value)), unique=True, max_size=3)) if value else []
        return {key: draw(_draw_changed_object(value[key])) for key in kept}
    if isinstance(value, list):
        return [draw(_draw_changed_object(each)) for each in value]
    return draw(st.sampled_from([value, None, f"{value}x"]))


_POINTER = st.one_of(st.sampled_from(sorted(set(_list_pointers(DEPLOYMENT)))), st.text(max_size=8))
_EXISTING_POINTER = st.sampled_from(sorted(set(_list_pointers(DEPLOYMENT))))
_OPERATION = st.one_of(
    st.fixed_dictionaries(
        {
            "op": st.sampled_from(["add", "replace", "test"]),
            "path": _EXISTING_POINTER,
            "value": st.one_of(_LEAVES, _draw_changed_object()),
        }
    ),
    st.fixed_dictionaries({"op": st.just("remove"), "path": _EXISTING_POINTER}),
    st.fixed_dictionaries(
        {"op": st.sampled_from(["move", "copy"]), "path": _EXISTING_POINTER, "from": _EXISTING_POINTER}
    ),
    st.fixed_dictionaries(
        {"op": st.sampled_from(["add", "remove", "spoil"])},
        optional={"path": _POINTER, "from": _POINTER, "value": _LEAVES},
    ),
)
_PATCH = st.one_of(
    st.tuples(st.just("application/json-patch+json"), st.one_of(st.lists(_OPERATION, max_size=2), _LEAVES)),
    st.tuples(st.just("application/merge-patch+json"), _draw_changed_object()),
    st.tuples(st.just("application/strategic-merge-patch+json"), _draw_changed_object()),
    st.tuples(st.just("application/apply-patch+yaml"), _draw_changed_object()),
)
_TERM = st.one_of(
    st.sampled_from(
        [
            "a",
            "a=b",
            "a==b",
            "a!=b",
            "!a",
            "a in (b,c)",
            "a notin (b)",
            "a in ()",
            "in",
            "a=b=c",
            "x/y/z=1",
            "a>1",
            "a<x",
            "(",
            ",",
            " ",
        ]
    ),
    st.text(max_size=8),
)
_SELECTOR = st.lists(_TERM, max_size=4).map(",".join)


class _Server:
    """An embedded apiserver with synchronous calls, because Hypothesis calls synchronous functions."""

    def __init__(self, runner: asyncio.Runner) -> None:
        self._run = runner.run
        env = virtual_env(0)
        self.api = embedded(
            LocalStorage.memory(env), env, signing_key=pki.make_key(), tokens={}, address="127.0.0.1", port=6443
        )
        self._run(self.api.start())

    def send(
        self, method: str, path: str, body: Any = None, content: str = "application/json", **query: str
    ) -> tuple[int, Any]:
        raw = b"" if body is None else json.dumps(body).encode()
        request = Request(
            method,
            path,
            {name: [value] for name, value in query.items()},
            {"content-type": content},
            raw,
            direct_user=LOOPBACK,
        )
        response = self._run(self.api.handle(request))
        assert isinstance(response, Response) and isinstance(response.body, bytes)
        assert response.status < 500, (method, path, body, response.body)
        return response.status, json.loads(response.body)

    def recreate(self) -> Any:
        """Deletes the deployment and creates it again."""
        status, found = self.send("GET", f"{DEPLOYMENTS}/d")
        if status == 200:
            found["metadata"].pop("finalizers", None)
            self.send("PUT", f"{DEPLOYMENTS}/d", found)
            self.send("DELETE", f"{DEPLOYMENTS}/d", propagationPolicy="Background")
        status, made = self.send("POST", DEPLOYMENTS, DEPLOYMENT)
        assert status == 201, made
        return made

    def close(self) -> None:
        self._run(self.api.stop())


def test_a_patch_is_rejected_without_effect_or_results_in_a_valid_object() -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        server = _Server(runner)

        @settings(max_examples=300, deadline=None)
        @given(patch=_PATCH)
        def sent(patch: tuple[str, Any]) -> None:
            content, body = patch
            before = server.recreate()
            more = {"fieldManager": "fuzz", "force": "true"} if "apply" in content else {}
            status, answer = server.send("PATCH", f"{DEPLOYMENTS}/d", body, content, **more)
            _, after = server.send("GET", f"{DEPLOYMENTS}/d")
            if status != 200:
                assert answer["kind"] == "Status" and answer["message"], answer
                assert after == before
                return
            assert after == answer
            assert server.send("PUT", f"{DEPLOYMENTS}/d", after)[0] == 200, after

        try:
            sent()
        finally:
            server.close()


def test_selectors_select_objects_or_are_rejected() -> None:
    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        server = _Server(runner)
        server.recreate()

        @settings(max_examples=300, deadline=None)
        @given(labels=_SELECTOR, fields=st.one_of(st.just(""), _SELECTOR))
        @example(labels="a=b", fields="metadata.name=d")
        @example(labels="a!=b", fields="")
        @example(labels="", fields="metadata.name!=d")
        def sent(labels: str, fields: str) -> None:
            status, answer = server.send("GET", DEPLOYMENTS, labelSelector=labels, fieldSelector=fields)
            assert status in (200, 400), answer
            code, deleted = server.send("DELETE", DEPLOYMENTS, labelSelector=labels, fieldSelector=fields, dryRun="All")
            assert code == status, deleted
            if status == 200:
                names = [item["metadata"]["name"] for item in answer["items"]]
                assert names in ([], ["d"])
                assert [item["metadata"]["name"] for item in deleted["items"]] == names

        try:
            sent()
        finally:
            server.close()
