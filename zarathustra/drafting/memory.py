"""Reports a lack of memory while a project is built as an error with advice."""

from collections.abc import Iterator
from contextlib import contextmanager
from traceback import clear_frames

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason


@contextmanager
def explaining_memory_errors() -> Iterator[None]:
    """Raise Invalid(BAD_DATA) in place of a MemoryError. This also works as a decorator."""
    try:
        yield
    except MemoryError as error:
        clear_frames(error.__traceback__)  # frees the data, so that the error can be shown
        advice = "use fewer rows, leave out columns with `drop` (--drop), or use a machine with more memory"
        raise Invalid(Reason.BAD_DATA, f"there is not enough memory to build this project: {advice}") from error
