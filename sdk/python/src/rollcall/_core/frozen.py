"""A faster way to create the frozen dataclasses of which a list has thousands."""

import dataclasses
from collections.abc import Callable
from typing import Any


def create_constructor[**P, T](frozen_class: Callable[P, T]) -> Callable[P, T]:
    """Returns a function that creates a frozen dataclass with slots, from all of its fields.

    The class's own `__init__` has to call `object.__setattr__` for each field. The function instead
    fills a mutable class with the same slots, and then changes the class of the object.
    """
    target: Any = frozen_class

    def freeze(self: object) -> None:
        self.__class__ = target

    names = [field.name for field in dataclasses.fields(target)]
    namespace = {"__post_init__": freeze}
    return dataclasses.make_dataclass(
        target.__name__, names, namespace=namespace, slots=True, eq=False, repr=False
    )
