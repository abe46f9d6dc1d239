"""Field-level differences between versions of an object, and their authors."""

from k8sfromscratch.tools.explain.object_history import compare_versions, find_authors, format_briefly


def test_items_of_lists_are_compared_by_their_names() -> None:
    old = {"metadata": {"resourceVersion": "1"}, "spec": {"containers": [{"name": "a", "image": "x"}, {"name": "b"}]}}
    new = {"metadata": {"resourceVersion": "2"}, "spec": {"containers": [{"name": "b"}, {"name": "a", "image": "y"}]}}
    assert [str(change) for change in compare_versions(old, new)] == ["spec.containers[a].image: x → y"]


def test_added_and_removed_fields_are_named() -> None:
    old = {"spec": {"ports": [{"port": 80}], "args": ["a"], "hostNetwork": True}}
    new = {"spec": {"ports": [{"port": 80}, {"port": 81}], "args": ["b"]}}
    assert [str(change) for change in compare_versions(old, new)] == [
        'spec.ports[81]: {"port":81} (added)',
        'spec.args: ["a"] → ["b"]',
        "spec.hostNetwork: true (removed)",
    ]


def test_long_values_are_shortened_one_by_one() -> None:
    (change,) = compare_versions({"data": {"a": "x" * 500}}, {"data": {"a": "short\ntext"}})
    assert change.format(format_briefly) == f"data.a: {'x' * 99}… → short text"


def test_the_previous_owner_of_a_field_is_no_author() -> None:
    def entry(manager: str, *fields: str) -> dict[str, object]:
        return {"manager": manager, "operation": "Update", "time": "", "fieldsV1": {f"f:{name}": {} for name in fields}}

    old = {"metadata": {"managedFields": [entry("creator", "a", "b")]}, "a": 1, "b": 1}
    new = {"metadata": {"managedFields": [entry("creator", "b"), entry("editor", "a")]}, "a": 2, "b": 1}
    assert find_authors(old, new, compare_versions(old, new)) == ["editor"]
    removed = {"metadata": {"managedFields": [entry("creator", "b")]}, "b": 1}
    assert find_authors(old, removed, compare_versions(old, removed)) == ["creator"]


def test_the_author_is_the_manager_with_a_changed_entry_or_the_owner_of_the_field() -> None:
    image = {"f:spec": {"f:containers": {'k:{"name":"a"}': {"f:image": {}}}}}
    kubectl = {"manager": "kubectl-edit", "operation": "Update", "time": "2026-01-01T00:00:00Z", "fieldsV1": image}
    status = {"manager": "kubelet", "subresource": "status", "fieldsV1": {"f:status": {"f:phase": {}}}}

    def version(image: str, *entries: object) -> dict[str, object]:
        return {"metadata": {"managedFields": [*entries]}, "spec": {"containers": [{"name": "a", "image": image}]}}

    old, new = version("x", kubectl), version("y", kubectl, status)
    changes = compare_versions(old, new)
    assert find_authors(old, new, changes) == ["kubelet (status)"]
    assert find_authors(new, version("z", kubectl, status), changes) == ["kubectl-edit"]
