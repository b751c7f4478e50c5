"""Reads a file up to a size limit, translates readers' errors, and recognizes common file types for error messages."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from difflib import get_close_matches
from pathlib import Path
from typing import Final

from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.core.reasons import Reason

# Magic bytes of model files that contain their own architecture.
WHOLE_MODELS: Final = {
    rb"\x08[\x03-\x1f][\x12\x1a\x22\x28\x32\x3a\x42]": "an ONNX model",
    rb"tree\r?\nversion=": "a LightGBM model",
    rb'\{(\s*"learner"|L\0{7}\x07learner)': "an XGBoost model",
    rb"CBM1": "a CatBoost model",
    rb'.{8}\{"__metadata__":\{"graph":': "a model file for an open-architecture project",
}
_DELIMITED_LINE: Final = rb"[^\0]{0,400}[,;\t|][^\0]{0,400}[\n\r]"
# Magic bytes of files that users often pass by mistake, with a description for the error message.
OTHER_FILES: Final = (
    *WHOLE_MODELS.items(),
    (rb"version https://git-lfs", "a Git LFS pointer: run `git lfs pull`"),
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
    (_DELIMITED_LINE, "a text, such as a CSV table"),
)


def read_file(path: Path, *, max_bytes: int) -> bytes:
    """Return a file's content.

    Raises Invalid(OVERSIZE) above the limit, and Invalid(UNREADABLE) if the path is not a readable file.
    """
    try:
        if not path.is_file():
            raise Invalid(Reason.UNREADABLE, f"not a file{_suggest_similar_file(path)}", path=path)
        size = path.stat().st_size
        if size <= max_bytes:
            with path.open("rb") as file:
                content = file.read(size + 1)  # `read` reserves all the memory that it is allowed to fill
                while len(content) > size and len(content) <= max_bytes:  # the file has grown, or is in /proc
                    size = len(content)
                    content += file.read(min(size, max_bytes + 1 - size))
            size = len(content)
        if size > max_bytes:
            raise Invalid(Reason.OVERSIZE, "file is too large", path=path, bytes=size, limit=max_bytes)
        return content
    except (OSError, ValueError) as error:  # ValueError: a NUL in the path
        raise Invalid(Reason.UNREADABLE, "cannot read the file", path=path, error=error) from error


def _suggest_similar_file(path: Path) -> str:
    """Return a "did you mean" hint for a missing file. For example, Windows hides the `.txt` of `terms.toml.txt`."""
    if path.exists() or not path.parent.is_dir():
        return ""
    names = [one.name for one in path.parent.iterdir()]
    near = [name for name in names if name.lower().startswith(path.name.lower())] or get_close_matches(path.name, names)
    return f"; did you mean {near[0]!r}?" if near else ""


@contextmanager
def translate_read_errors(subject: str, *, reason: Reason = Reason.BAD_DATA, **details: object) -> Iterator[None]:
    """Raise Invalid(`reason`) for whatever a library raises while it reads a user's file.

    No library documents what a damaged file makes it raise, so every exception counts. `subject` names the content, as
    in "the table".
    """
    try:
        yield
    except ZarathustraError:
        raise
    except MemoryError as error:
        raise Invalid(reason, f"there is not enough memory to read {subject}", **details) from error
    except Exception as error:
        raise Invalid(reason, f"cannot read {subject}: {str(error)[:200] or 'it is damaged'}", **details) from error


def describe_content(content: bytes, *, is_binary: bool = False) -> str:
    """Guess a file's type from its first bytes, and describe it for an error message."""
    if not content.strip(b"\0"):
        return "an empty file"
    for pattern, name in OTHER_FILES:
        if re.match(pattern, content, re.DOTALL):
            return "a binary file" if is_binary and pattern == _DELIMITED_LINE else name
    return "a file of another format"
