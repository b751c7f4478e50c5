"""Tests for reading user-supplied files: the size is checked first, and errors name the actual file type."""

import os
from pathlib import Path

import pytest

from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.user_files import read_parameters, read_text
from zarathustra.formats.limits import MAX_PARAMETERS_BYTES


def refused(path: Path) -> Invalid:
    with pytest.raises(Invalid) as caught:
        read_parameters(path)
    return caught.value


def test_safetensors_file_is_read_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "model.safetensors"
    path.write_bytes(square_parameters())
    assert read_parameters(path) == square_parameters()


def test_three_gib_file_is_rejected_without_being_read(tmp_path: Path) -> None:
    path = tmp_path / "huge.safetensors"
    with path.open("wb") as file:
        file.truncate(3 << 30)  # sparse, but reading it would take gigabytes of memory
    error = refused(path)
    assert error.reason is Reason.OVERSIZE
    assert (error.details["bytes"], error.details["limit"]) == (3 << 30, MAX_PARAMETERS_BYTES)


@pytest.mark.parametrize(
    "content, name",
    [
        (b"version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 4612\n", "git lfs pull"),
        (b"\n<!DOCTYPE html>\n<html>Sign in</html>", "web page"),
        (b"\x89PNG\r\n\x1a\n", "image"),
        (b"a,b\n1,2\n", "CSV"),
        (b'{"a": 1}', "JSON"),
        (b"\x1f\x8b\x08", "unpack"),
        (b"", "empty"),
        (bytes(99), "empty"),
    ],
)
def test_error_for_a_non_model_file_names_its_type(tmp_path: Path, content: bytes, name: str) -> None:
    (tmp_path / "model.safetensors").write_bytes(content)
    error = refused(tmp_path / "model.safetensors")
    assert error.reason is Reason.BAD_HEADER
    assert name in error.message


def test_file_with_an_extra_txt_extension_is_suggested(tmp_path: Path) -> None:
    (tmp_path / "terms.toml.txt").touch()
    with pytest.raises(Invalid, match=r"did you mean 'terms\.toml\.txt'"):
        read_text(tmp_path / "terms.toml", max_bytes=99)


def test_non_regular_file_is_unreadable(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")  # reading it would block until a writer appears
    for path in (tmp_path, tmp_path / "none", tmp_path / "pipe"):
        assert refused(path).reason is Reason.UNREADABLE
