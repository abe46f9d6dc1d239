"""`@record` defines a class like `dataclass` does, but in a tenth of the time.

    @record            like @dataclass(frozen=True, slots=True)
    @mutable_record    like @dataclass(slots=True)

`dataclass` compiles up to six methods for each class. This takes 0.6 ms, and a service imports hundreds of classes. A
record compiles only its constructor, and only when the first object is created. The other methods are the same for all
classes. `replace`, `fields` and `asdict` of `dataclasses` work with records.

mypy reports assignments to the fields of a `record`. Nothing checks them at run time, because creating an object would
then take more than twice as long.
"""

from collections.abc import Callable
from dataclasses import dataclass, field, fields, make_dataclass
from operator import attrgetter
from typing import Any, TypeVar, dataclass_transform

T = TypeVar("T")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def record(cls: type[T]) -> type[T]:
    """Defines immutable values. They are hashable if their fields are."""
    return _define(cls, is_hashable=True)


@dataclass_transform(field_specifiers=(field,))
def mutable_record(cls: type[T]) -> type[T]:
    """Defines objects whose fields can change. They are not hashable."""
    return _define(cls, is_hashable=False)


def _define(cls: type[T], *, is_hashable: bool) -> type[T]:
    """Returns a new class with slots. Keeps the methods that `cls` defines itself."""
    cls.__doc__ = cls.__doc__ or cls.__name__  # `dataclass` would write the constructor's signature, which takes 0.2 ms
    made = dataclass(init=False, repr=False, eq=False, slots=True)(cls)
    compared = [each.name for each in fields(made) if each.compare]  # type: ignore[arg-type]
    read: Callable[[Any], Any] = attrgetter(*compared) if compared else lambda _: ()

    def create(self: T, *values: Any, **named: Any) -> None:
        made.__init__ = _compile_constructor(made)  # type: ignore[method-assign]
        made.__init__(self, *values, **named)

    def equals(self: T, other: object) -> bool:
        return read(self) == read(other) if other.__class__ is self.__class__ else NotImplemented

    def compute_hash(self: T) -> int:
        return hash(read(self))

    methods = {"__init__": create, "__repr__": _format, "__eq__": equals}
    for name, method in methods.items():
        if name not in cls.__dict__:
            setattr(made, name, method)
    if cls.__dict__.get("__hash__") is None:  # Python adds None to classes that define only __eq__
        made.__hash__ = compute_hash if is_hashable else None  # type: ignore[assignment, method-assign]
    return made


def _compile_constructor(cls: type) -> Callable[..., None]:
    """Returns the constructor of a dataclass with the same fields."""
    namespace = {"__doc__": cls.__doc__, "__post_init__": getattr(cls, "__post_init__", None)}
    same = make_dataclass(
        cls.__name__,
        [(each.name, each.type, each) for each in fields(cls)],
        namespace={name: value for name, value in namespace.items() if value is not None},
        repr=False,
        eq=False,
        slots=True,
    )
    constructor: Callable[..., None] = vars(same)["__init__"]
    constructor.__qualname__ = f"{cls.__qualname__}.__init__"  # Python's error messages about arguments contain it
    return constructor


def _format(self: Any) -> str:
    shown = ", ".join(f"{each.name}={getattr(self, each.name)!r}" for each in fields(self) if each.repr)
    return f"{type(self).__qualname__}({shown})"
