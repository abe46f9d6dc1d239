"""The forms of Terraform's output. tests/search/provisioner/environments runs the real program."""

from typing import Any

import pytest

from k8sfromscratch.provisioning.model.composition.terraform import convert_output


@pytest.mark.parametrize(
    ("group", "machine"),
    [
        (["192.0.2.1"], {"name": "ip-192-0-2-1", "address": "192.0.2.1"}),
        (["Node.example.org"], {"name": "node", "address": "Node.example.org"}),
        ({"a": "192.0.2.1"}, {"name": "a", "address": "192.0.2.1"}),
        ({"a": {"name": "b", "address": "c", "labels": None, "ssh": {"port": None}}}, {"name": "b", "address": "c"}),
        ([{"ssh_hostname": "a", "ssh_user": "u"}], {"name": "a", "address": "a", "ssh": {"user": "u"}}),
        ([{"address": "a", "ssh_hostname": "b"}], {"name": "a", "address": "a", "ssh": {"host": "b"}}),
    ],
)
def test_each_form_becomes_a_machine_of_the_file(group: Any, machine: dict[str, Any]) -> None:
    assert convert_output({"masters": group}) == {"masters": [machine]}


@pytest.mark.parametrize(
    ("output", "message"),
    [
        (["a"], "an object with `masters`"),
        ({"masters": ["a"], "worker": ["b"]}, "the group worker"),
        ({"masters": ["a"], "workers": None}, "workers must be a list"),
        ({"masters": [["a"]]}, "masters.0 must be an address"),
        ({"masters": {"a": ""}}, "masters.a has no address"),
        ({"masters": [{"name": "a", "address": None}]}, "masters.0 has no address"),
    ],
)
def test_an_output_that_would_lose_machines_is_refused(output: Any, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        convert_output(output)
