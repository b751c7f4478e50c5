"""Read and write what a person names as a file. It is measured before it is read."""

import os
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from difflib import get_close_matches
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from zarathustra.core.bounds.limits import MAX_DATA_BYTES
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.texts.handwritten import decode_text
from zarathustra.durable import SHARED, create_file, replace_file
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES

# How files begin that people have in place of the right one, and what they are.
OTHER_FILES: Final = (
    (rb"version https://git-lfs", "the pointer of a file that Git LFS keeps: run `git lfs pull`"),
    (rb"(?i)\s*<(!doctype html|html|head|body|!--)", "a web page (HTML): download the file itself, perhaps signed in"),
    (rb"(?i)\s*<", "an XML file"),
    (rb"PK\x03\x04", "a zip archive"),
    (rb"\x1f\x8b|BZh|\xfd7zXZ|7z\xbc\xaf|\x28\xb5\x2f\xfd|Rar!", "a compressed file: unpack it"),
    (rb"\x80", "a pickle, as old versions of torch.save write it"),
    (rb"\x93NUMPY", "a single numpy array, without a name: write numpy.savez(file, name=array)"),
    (rb"\x89HDF", "an HDF5 file, as Keras writes it"),
    (rb"GGUF|ggjt", "a GGUF file"),
    (rb"\x89PNG|\xff\xd8\xff|GIF8|BM.{4}\0{4}|RIFF....WEBP|II\*\0|MM\0\*", "an image"),
    (rb"PAR1", "a Parquet table"),
    (rb"%PDF", "a PDF document"),
    (rb"\xd0\xcf\x11\xe0", "an old Excel or Word file"),
    (rb"\s*[\[{]", "a JSON file"),
    (rb"[^\0]{0,400}[,;\t|][^\0]{0,400}[\n\r]", "a text, such as a CSV table"),
)
PRETRAINED_FILES: Final = ("model.safetensors", "model.safetensors.index.json", "adapter_model.safetensors")

WriteFile = Callable[[str | bytes], None]


def read_file(path: Path, *, max_bytes: int) -> bytes:
    """Return the content of a file.

    Raises Invalid: OVERSIZE above the limit, UNREADABLE for anything that is no file or cannot be read.
    """
    try:
        if not path.is_file():
            raise Invalid(Reason.UNREADABLE, f"not a file{_find_other_name(path)}", path=path)
        size = path.stat().st_size
        if size <= max_bytes:
            with path.open("rb") as file:
                content = file.read(max_bytes + 1)
            size = len(content)  # it may have grown
        if size > max_bytes:
            raise Invalid(Reason.OVERSIZE, "file is too large", path=path, bytes=size, limit=max_bytes)
        return content
    except (OSError, ValueError) as error:  # ValueError: a NUL in the path
        raise Invalid(Reason.UNREADABLE, "read file", path=path, error=error) from error


def _find_other_name(path: Path) -> str:
    """Return a hint at a file that the person may mean: Windows hides that one is called `terms.toml.txt`."""
    if path.exists() or not path.parent.is_dir():
        return ""
    names = [one.name for one in path.parent.iterdir()]
    near = [name for name in names if name.lower().startswith(path.name.lower())] or get_close_matches(path.name, names)
    return f"; did you mean {near[0]!r}?" if near else ""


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
    from zarathustra.sdk.models import decode_model  # with numpy: commands that read no model start sooner

    if os.path.isdir(path):  # unlike Path.is_dir, it raises nothing
        path = next((path / name for name in PRETRAINED_FILES if os.path.exists(path / name)), path)
    content = read_file(path, max_bytes=MAX_PARAMETERS_BYTES)
    try:
        return decode_model(content, lambda name: read_file(path.with_name(name), max_bytes=MAX_PARAMETERS_BYTES))
    except Invalid as error:
        raise Invalid(error.reason, error.message, **{"path": path, **error.details}) from error


def read_data_set(path: Path) -> bytes:
    """Return a data set in the dtypes that operators take. Raises as `read_file` and `arrays.normalise_data_set`."""
    from zarathustra.sdk.arrays import normalise_data_set

    content = read_file(path, max_bytes=MAX_DATA_BYTES)
    try:
        return normalise_data_set(content)
    except Invalid as error:
        raise Invalid(error.reason, error.message, **{"path": path, **error.details}) from error


def describe_content(content: bytes) -> str:
    """Say what a file is that is not what it should be."""
    if not content.strip(b"\0"):
        return "an empty file"
    return next(
        (name for begin, name in OTHER_FILES if re.match(begin, content, re.DOTALL)), "a file of another format"
    )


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
