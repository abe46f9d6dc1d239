"""Records behave like the dataclasses that they replace."""

import copy
import pickle
import re
from collections.abc import Callable
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any

import pytest

from k8sfromscratch.common.records import mutable_record, record

IMMUTABLE: list[Callable[[type], type]] = [record, dataclass(frozen=True, slots=True)]
MUTABLE: list[Callable[[type], type]] = [mutable_record, dataclass(slots=True)]
ALL = [*IMMUTABLE, *MUTABLE]


def define(decorator: Callable[[type], type]) -> Any:
    @decorator
    class Volume:
        name: str
        size_mb: int = 10
        labels: dict[str, str] = field(default_factory=dict)
        secret: str = field(default="", repr=False, compare=False)
        path: str = field(init=False, default="/")

    return Volume


@record
class Point:
    x: int
    y: int = 0


@pytest.mark.parametrize("decorator", ALL)
def test_objects_have_the_values_of_their_arguments_and_defaults(decorator: Callable[[type], type]) -> None:
    volume_type = define(decorator)
    volume = volume_type("a", labels={"b": "c"}, secret="s")
    assert (volume.name, volume.size_mb, volume.labels, volume.secret, volume.path) == ("a", 10, {"b": "c"}, "s", "/")
    assert volume_type("a").labels is not volume_type("a").labels
    assert repr(volume).endswith("Volume(name='a', size_mb=10, labels={'b': 'c'}, path='/')")
    assert replace(volume, size_mb=20).size_mb == 20
    assert asdict(volume)["labels"] == {"b": "c"}
    assert [each.name for each in fields(volume_type)] == ["name", "size_mb", "labels", "secret", "path"]
    assert not hasattr(volume, "__dict__")
    assert copy.copy(volume) == volume and copy.copy(volume) is not volume
    match volume:
        case volume_type(name, size_mb):
            assert (name, size_mb) == ("a", 10)


@pytest.mark.parametrize("decorator", ALL)
def test_equality_depends_on_the_class_and_the_compared_fields(decorator: Callable[[type], type]) -> None:
    one, other = define(decorator), define(decorator)
    assert one("a", secret="s") == one("a", secret="t")
    assert one("a") != one("b")
    assert one("a") != other("a")


@pytest.mark.parametrize("decorator", ALL)
def test_wrong_arguments_are_rejected_by_name(decorator: Callable[[type], type]) -> None:
    volume_type = define(decorator)
    with pytest.raises(TypeError, match=re.escape("Volume.__init__() missing 1 required positional argument: 'name'")):
        volume_type()
    with pytest.raises(TypeError, match="unexpected keyword argument 'path'"):
        volume_type("a", path="/b")


@pytest.mark.parametrize("decorator", IMMUTABLE)
def test_immutable_objects_are_keys_of_dictionaries(decorator: Callable[[type], type]) -> None:
    class Name:
        name: str
        namespace: str = ""

    class Empty:
        pass

    name_type: Any = decorator(Name)
    assert {name_type("a", "b"): 1}[name_type("a", "b")] == 1
    empty_type = decorator(Empty)
    assert len({empty_type(), empty_type()}) == 1


@pytest.mark.parametrize("decorator", MUTABLE)
def test_mutable_objects_are_not_hashable(decorator: Callable[[type], type]) -> None:
    with pytest.raises(TypeError, match="unhashable"):
        hash(define(decorator)("a"))


@pytest.mark.parametrize("decorator", ALL)
def test_own_methods_and_post_init_are_kept(decorator: Callable[[type], type]) -> None:
    class Word:
        text: str
        length: int = field(init=False)

        def __post_init__(self) -> None:
            object.__setattr__(self, "length", len(self.text))

        def __eq__(self, other: object) -> bool:
            return self.text.lower() == str(getattr(other, "text", "")).lower()

        def __hash__(self) -> int:
            return hash(self.text.lower())

    word_type: Any = decorator(Word)
    assert word_type("Pod").length == 3
    assert {word_type("POD")} == {word_type("pod")}


@pytest.mark.parametrize("decorator", ALL)
def test_subclasses_add_fields(decorator: Callable[[type], type]) -> None:
    class Base:
        name: str

    base_type: Any = decorator(Base)

    class Derived(base_type):
        count: int = 1

    derived_type: Any = decorator(Derived)
    assert base_type("a") != derived_type("a")
    assert derived_type("a", 2).name == "a"
    assert repr(derived_type("a")).endswith("Derived(name='a', count=1)")


def test_records_can_be_pickled() -> None:
    assert pickle.loads(pickle.dumps(Point(1, 2))) == Point(1, 2)
