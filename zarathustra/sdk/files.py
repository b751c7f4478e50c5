"""Read and write what a person names as a file. It is measured before it is read."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryFile

from zarathustra.core.errors import Invalid
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.reasons import Reason
from zarathustra.core.texts.config_files import decode_text
from zarathustra.durable import SHARED, create_file, replace_file
from zarathustra.sdk.file_reading import describe_content as describe_content  # noqa: PLC0414
from zarathustra.sdk.file_reading import read_file as read_file  # noqa: PLC0414

WriteFile = Callable[[str | bytes], None]


def read_text(path: Path, *, max_bytes: int) -> str:
    """Return a text that a person wrote. Raises as `read_file`, and UNREADABLE with the line of what is no text."""
    try:
        return decode_text(read_file(path, max_bytes=max_bytes))
    except ValueError as error:
        raise Invalid(Reason.UNREADABLE, f"the file is no text: {error}", path=path) from error


def read_parameters(path: Path) -> bytes:
    """Return the parameters in a model's file, or in a folder that `save_pretrained` wrote, as safetensors.

    Raises as `read_file` and `models.decode_model`.
    """
    from zarathustra.sdk.models import encode_model  # with numpy: commands that read no model start sooner

    return encode_model(path)


def read_data_set(path: Path) -> bytes:
    """Return a data set in the dtypes that operators take. Raises as `read_file` and `arrays.normalise_data_set`."""
    from zarathustra.sdk.arrays import normalise_data_set

    content = read_file(path, max_bytes=MAX_DATA_BYTES)
    try:
        return normalise_data_set(content)
    except Invalid as error:
        raise Invalid(error.reason, error.message, **{"path": path, **error.details}) from error


def write_file(path: Path, content: bytes) -> Path:
    """Write a file whole or not at all, and its folder if that is missing. Raises Invalid(UNREADABLE)."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(path, content, mode=SHARED)
    except OSError as error:
        raise Invalid(Reason.UNREADABLE, "write file", path=path, error=error.strerror) from error
    return path


@contextmanager
def reserve_file(path: Path, *, is_overwriting: bool = False, mode: int = SHARED) -> Iterator[WriteFile]:
    """Check that `path` can be written, and give the function that writes it whole or not at all.

    Raises Invalid(BAD_SETTING) at once: when the file exists, unless `is_overwriting`, and when its folder takes no
    file. Nothing is left behind if the function is not called.
    """
    if path.exists() and not is_overwriting:
        raise Invalid(Reason.BAD_SETTING, "file exists", path=path)
    if path.is_dir():
        raise Invalid(Reason.BAD_SETTING, "a folder has that name", path=path)
    put = replace_file if is_overwriting else create_file
    with _explain(path):
        TemporaryFile(dir=path.parent).close()

    def write(text: str | bytes) -> None:
        with _explain(path):
            put(path, text.encode() if isinstance(text, str) else text, mode=mode)

    yield write


@contextmanager
def _explain(path: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise Invalid(Reason.BAD_SETTING, "create file", path=path, cause=error.strerror) from error
