"""Reads and writes the files that users name, with size limits and atomic writes."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from zarathustra.core.config_files import decode_text
from zarathustra.core.decoding import NotUnicodeError
from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.files.reading import read_file
from zarathustra.system.atomic_files import SHARED, Content, create_file, replace_file

# A host's secret files are beside the project's folder, with these suffixes after its name.
TEST_SET: Final = ".test-set.safetensors"
LEADERBOARD_LABELS: Final = ".leaderboard-labels.safetensors"

WriteFile = Callable[[str | Content], None]


def read_text(path: Path, *, max_bytes: int) -> str:
    """Read a text file in UTF-8, UTF-16 or UTF-32.

    Raises Invalid(UNREADABLE) if it cannot be read or is not text, and Invalid(OVERSIZE) above `max_bytes`.
    """
    try:
        return decode_text(read_file(path, max_bytes=max_bytes))
    except NotUnicodeError as error:
        raise Invalid(Reason.UNREADABLE, str(error), path=path).with_own_remedy() from error


def read_parameters(path: Path) -> bytes:
    """Read the weights in a model file or a `save_pretrained` folder, and return them as safetensors.

    Raises Invalid if the file is unreadable, too large or not a supported model.
    """
    from zarathustra.files.weights import encode_model  # lazy, because it imports NumPy

    return encode_model(path)


def read_data_set(path: Path, *, is_compact: bool = False, allows_int16: bool = False) -> bytes:
    """Read a safetensors data set, and cast it to the dtypes that operators accept.

    Raises Invalid if the file is unreadable, too large or malformed, or cannot be cast without loss.
    """
    from zarathustra.files.arrays import normalise_data_set

    content = read_file(path, max_bytes=MAX_DATA_BYTES)
    try:
        return normalise_data_set(content, is_compact=is_compact, allows_int16=allows_int16)
    except Invalid as error:
        raise Invalid(error.reason, error.message, **{"path": path, **error.details}) from error


def write_file(path: Path, content: bytes) -> Path:
    """Write a file atomically, and create its folder if needed. Raises Invalid(UNREADABLE)."""
    with translate_write_error(path):
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, content, mode=SHARED)
    return path


@contextmanager
def translate_write_error(path: Path) -> Iterator[None]:
    """Raise Invalid(UNREADABLE) for an OSError, such as that of a full disk."""
    try:
        yield
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, "cannot write the file", path=path, error=error.strerror) from error


@contextmanager
def reserve_file(path: Path, *, is_overwriting: bool = False, mode: int = SHARED) -> Iterator[WriteFile]:
    """Check up front that `path` can be written, and yield a function that writes it atomically.

    Raises Invalid(BAD_SETTING) if the folder is not writable, or if the file exists and `is_overwriting` is not set.
    Nothing is left behind if the function is not called.
    """
    if path.exists() and not is_overwriting:
        raise Invalid(Reason.BAD_SETTING, "file exists", path=path)
    if path.is_dir():
        raise Invalid(Reason.BAD_SETTING, "a folder has that name", path=path)
    put = replace_file if is_overwriting else create_file
    with _translate_os_error(path):
        TemporaryFile(dir=path.parent).close()

    def write(text: str | Content) -> None:
        with _translate_os_error(path):
            put(path, text.encode() if isinstance(text, str) else text, mode=mode)

    yield write


@contextmanager
def _translate_os_error(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "cannot create the file", path=path, cause=error.strerror) from error
