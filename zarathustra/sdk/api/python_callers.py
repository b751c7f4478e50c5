"""Gives the errors and warnings of a Python call its advice in Python's terms."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from zarathustra.core.errors import ZarathustraError
from zarathustra.core.formatting.python_advice import to_python
from zarathustra.telemetry.user_warnings import reword_warnings


@contextmanager
def advising_python(*, in_competition: bool = False) -> Iterator[None]:
    """Reword the warnings and the error of a block or a function with `to_python`."""
    reword = partial(to_python, in_competition=in_competition)
    try:
        with reword_warnings(reword):
            yield
    except ZarathustraError as error:
        error.message = reword(error.message)
        error.args = (error.message,)
        if notes := getattr(error, "__notes__", None):
            error.__notes__ = [reword(note) for note in notes]
        raise
