"""Old spellings of flags, which keep working but appear neither in --help nor in tab completion."""

from collections.abc import Callable
from typing import Any, TypeVar

import click

F = TypeVar("F", bound=Callable[..., Any])


def old_flag(spelling: str, parameter: str) -> Callable[[F], F]:
    """Add a hidden flag that sets the same `parameter` as the flag that replaced it."""
    return click.option(spelling, parameter, is_flag=True, hidden=True, expose_value=False)
