"""The archive of an `evaluator/10`: other tools read what we write, and hostile archives are refused."""

import io
import json
import sys
import zipfile
import zlib
from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.kit.scoring.goal_projects import ARCHITECTURE
from tests.kit.scoring.packed_projects import packed_data, packed_request, wrap_archive
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.packages import archive
from zarathustra.formats.packages.archive import Member, parse_archive, write_archive
from zarathustra.formats.packages.contents import MANIFEST, read_packages
from zarathustra.formats.packages.names import is_reserved
from zarathustra.formats.python_evaluator import prepare_python
from zarathustra.sdk.projects.packed_code import PACKED_CODE, unpack

EMPTY_MANIFEST = {"libraries": [], "stubs": [], "precompile": []}
FILES = st.dictionaries(st.text("abé/._ ", min_size=1, max_size=8), st.binary(max_size=200), max_size=5)
PARTS = st.sampled_from(
    ["lab", "Lab", "a.py", "..", ".", "", ".git", "C:", "a\\b", "a ", "é", "e\u0301", "\u202e", "os"]
)
PATHS = st.lists(PARTS, min_size=1, max_size=3).map("/".join)


def unchecked_data(files, manifest=EMPTY_MANIFEST):
    return wrap_archive(write_archive({**files, MANIFEST: json.dumps(manifest).encode()}))


def read_with_zipfile(content):
    with zipfile.ZipFile(io.BytesIO(content)) as opened:
        return {name: opened.read(name) for name in opened.namelist()}


@given(FILES)
def test_zipfile_and_our_reader_find_the_written_files(files):
    written = write_archive(files)
    assert {name: member.read() for name, member in parse_archive(written).items()} == files
    assert read_with_zipfile(written) == files


@given(FILES, st.data())
def test_edited_archive_is_refused_or_means_the_same_to_zipfile(files, data):
    written = write_archive(files)
    start = data.draw(st.integers(0, len(written)))
    edited = written[:start] + data.draw(st.binary(max_size=4)) + written[start + data.draw(st.integers(0, 4)) :]
    with suppress(Invalid):
        assert {name: member.read() for name, member in parse_archive(edited).items()} == read_with_zipfile(edited)


@given(st.lists(PATHS, min_size=1, max_size=3, unique=True))
def test_accepted_paths_unpack_to_distinct_files_inside_the_folder(tmp_path_factory, paths):
    with suppress(Invalid):
        packages = read_packages(unchecked_data({path: path.encode() for path in paths}))
        folder = tmp_path_factory.mktemp("pulled")
        unpack(packages, folder)
        written = [path for path in (folder / PACKED_CODE).rglob("[!.]*") if path.is_file()]
        assert sorted(path.read_text() for path in written) == sorted(paths)
        assert len({str(path).lower() for path in written}) == len(paths)


@pytest.mark.parametrize(
    "paths",
    [
        "../x.py", "/x.py", "lab//x.py", "lab/", "C:/x.py", "lab\\x.py", "lab/x.py.", "lab/.git/config", "lab/.env",
        "lab/x\n.py", "lab/\u202ex.py", "lab/x.pyc", "lab/__pycache__/x", "lab/x.cpython-311.SO", "numpy/x.py",
        "scipy.py", "zarathustra/x.py", "os.py", "imp.py", "annotationlib.py", "_io.py", "evaluator.py",
        "a/" * 16 + "x", "x" * 256, "lab/a.py|lab/A.py", "lab/a.py|Lab/b.py", "lab/é|lab/e\u0301",
        "lab|lab/a.py", "Packages.json",
    ],
)  # fmt: skip
def test_unsafe_path_is_refused(paths):
    with pytest.raises(Invalid, match="the packages cannot hold"):
        read_packages(unchecked_data(dict.fromkeys(paths.split("|"), b"")))


def test_every_standard_module_of_this_python_is_reserved():
    assert all(map(is_reserved, sys.stdlib_module_names))


def test_link_is_refused():
    written = bytearray(write_archive({"lab": b"/etc"}))
    attributes = written.index(b"PK\1\2") + 38
    written[attributes : attributes + 4] = (0o120777 << 16).to_bytes(4, "little")
    assert zipfile.ZipFile(io.BytesIO(written)).getinfo("lab").external_attr
    with pytest.raises(Invalid, match="canonical"):
        parse_archive(bytes(written))


def test_repeated_name_is_refused():
    (member,) = parse_archive(write_archive({"a.py": b""})).values()
    with pytest.raises(Invalid, match="canonical"):
        parse_archive(archive._encode([member, member]))


def test_bomb_is_refused_whether_it_declares_its_size_or_not():
    bomb = zlib.compress(bytes(archive.MAX_UNPACKED_BYTES + 1), 1, wbits=-15)
    with pytest.raises(Invalid, match="64 MiB"):
        parse_archive(archive._encode([Member("a", 0, archive.MAX_UNPACKED_BYTES + 1, bomb)]))
    with pytest.raises(Invalid, match="damaged"):
        Member("a", zlib.crc32(bytes(8)), 8, bomb).read()


def test_too_many_files_and_too_long_an_archive_are_refused():
    members = [Member(f"{number:05}", 0, 0, b"") for number in range(archive.MAX_FILES + 1)]
    assert len(parse_archive(archive._encode(members[1:]))) == archive.MAX_FILES
    for content in (archive._encode(members), bytes(archive.MAX_ARCHIVE_BYTES + 1)):
        with pytest.raises(Invalid) as caught:
            parse_archive(content)
        assert caught.value.reason is Reason.OVERSIZE


@pytest.mark.parametrize(
    "change", [{"name": "-e evil"}, {"version": "1; rm"}, {"licence": "\x1b[2J"}, {"paths": "lab"}, {"url": ""}]
)
def test_library_with_a_misleading_text_is_refused(change):
    library = {"name": "lab", "version": "1.0", "licence": "MIT", "paths": ["lab"]}
    assert read_packages(unchecked_data({}, EMPTY_MANIFEST | {"libraries": [library]})).manifest.libraries
    with pytest.raises(Invalid):
        read_packages(unchecked_data({}, EMPTY_MANIFEST | {"libraries": [library | change]}))


def test_operators_check_the_archive_before_any_code_runs():
    def prepare(data):
        return prepare_python(parse_architecture(ARCHITECTURE), packed_request(data).evaluator, data, 32)

    assert prepare(packed_data({"lab.py": ""})).has_goal
    for data in (unchecked_data({"../lab.py": b""}), wrap_archive(write_archive({})), wrap_archive(b"PK")):
        with pytest.raises(Invalid) as caught:
            prepare(data)
        assert caught.value.reason is Reason.BAD_DATA
