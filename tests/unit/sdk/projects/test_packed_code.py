"""What owners and contributors are told about the code in an `evaluator/10`."""

from pathlib import Path

import pluggy
import pytest

from tests.kit.scoring.packed_projects import packed_data
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import decide
from zarathustra.formats.packages.contents import Library, Manifest, read_packages
from zarathustra.sdk.projects.packed_code import (
    check_licences,
    check_own_files,
    check_pulled_code,
    unpack,
    write_brief_section,
)

INSTALLED = {"pluggy/__init__.py": Path(pluggy.__file__).read_bytes()}


def pack(files, version=pluggy.__version__, licence="MIT"):
    return read_packages(packed_data(files, Manifest([Library("pluggy", version, licence, ["pluggy"])])))


def test_library_is_compared_with_an_installed_copy_of_its_version():
    assert check_pulled_code(pack(INSTALLED)) == []
    assert "| the same |" in write_brief_section(pack(INSTALLED))

    changed = INSTALLED | {"pluggy/_hooks.py": "edited", "pluggy/added.py": ""}
    (warning,) = check_pulled_code(pack(changed))
    assert warning.endswith("differs from your installed one in pluggy/_hooks.py, pluggy/added.py.")
    assert "**differs**" in write_brief_section(pack(changed))
    assert "not compared" in write_brief_section(pack(changed, version="0.0.1"))


def test_encoding_that_can_hide_code_gets_a_warning():
    (warning,) = check_pulled_code(pack({"lab.py": "# coding: utf-7\n"}))
    assert "lab.py declares the encoding utf-7" in warning


def test_owners_files_are_unpacked_apart_from_libraries_and_edits_are_kept(tmp_path):
    packages = pack(INSTALLED | {"lab/env.py": "published"})
    assert unpack(packages, tmp_path) == [tmp_path / "packed-code"]
    assert [path.name for path in (tmp_path / "packed-code/libraries").iterdir()] == ["pluggy"]

    (tmp_path / "packed-code/owner/lab/env.py").write_text("edited")
    assert unpack(packages, tmp_path) == []
    assert (tmp_path / "packed-code/owner/lab/env.py").read_text() == "edited"


def test_secret_is_refused_only_in_the_owners_own_files():
    secret = "hf_" + "x" * 34
    assert not check_own_files(pack({"pluggy/a.py": secret}))
    with pytest.raises(Invalid, match=r"lab/a\.ini has a Hugging Face token"):
        decide(check_own_files(pack({"lab/a.ini": secret.encode("utf-16")})))


def test_owner_is_warned_of_copyleft():
    (warning,) = check_licences(pack({"pluggy/a.py": ""}, licence="GPL-3.0-or-later"))
    assert "pluggy under a copyleft licence" in warning.message
    assert check_licences(pack({})) == []


def test_library_without_packed_code_is_not_called_the_same():
    assert "not compared, because no packed code" in write_brief_section(pack({"impostor/__init__.py": ""}))


def test_repeated_library_is_compared_once(monkeypatch):
    read = []
    monkeypatch.setattr("zarathustra.sdk.projects.packed_code._read_installed", read.append)
    libraries = [Library(name, pluggy.__version__, "MIT", ["pluggy"]) for name in 50 * ["pluggy", "Pluggy"]]

    assert len(check_pulled_code(read_packages(packed_data(INSTALLED, Manifest(libraries))))) == len(read) == 1


def test_longest_names_are_unpacked(tmp_path):
    names = ["a" * 255, "\U00020000" * 63]
    unpack(pack(dict.fromkeys(names, "")), tmp_path)
    assert sorted(path.name for path in (tmp_path / "packed-code/owner").iterdir()) == names
