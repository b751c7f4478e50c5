"""Tests of pinning, preparing and verifying base models. A local folder stands in for the Hub."""

import hashlib
import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.kit.bases import write_tiny_base
from zarathustra.cli.operator.base import base as base_command
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import LASTING_REASONS, MACHINE_REASONS, Reason
from zarathustra.formats.pinned_base import is_pinned_name, parse_pinned_base
from zarathustra.scoring.bases import MANIFEST, BaseFolder, get_base_folder, hash_file
from zarathustra.sdk.bases import SOURCE, add_base, download_base, pin_base, prepare_base

COMMIT = "c" * 40
NAME = f"acme/tiny@{COMMIT}"


@pytest.fixture
def source(tmp_path: Path) -> Path:
    folder = write_tiny_base(tmp_path / "tiny")
    (folder / "modeling.py").write_text("raise SystemExit")
    (folder / "consolidated.safetensors").write_bytes(b"another layout")
    return folder


@pytest.fixture
def folder(tmp_path: Path) -> BaseFolder:
    return BaseFolder(tmp_path / "bases")


@pytest.fixture
def downloads(source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Serve `source` as every repository of the Hub, and return the list of the files that were requested."""
    requested = []

    def download(repository, *, revision, allow_patterns, cache_dir):
        snapshot = (cache_dir or tmp_path / "hub") / COMMIT
        snapshot.mkdir(parents=True, exist_ok=True)
        for path in (path for pattern in allow_patterns for path in source.glob(pattern)):
            requested.append(path.name)
            shutil.copy(path, snapshot)
        return str(snapshot)

    # Not imported at the top: the slow tests of a whole session need a later version, which they add to the path.
    monkeypatch.setattr("huggingface_hub.snapshot_download", download)
    return requested


def test_pin_has_the_commit_the_licence_and_only_the_files_that_decide_outputs(source: Path, downloads) -> None:
    base, _ = pin_base("acme/tiny")
    names = ("config.json", "model.safetensors", "tokenizer.json", "tokenizer_config.json")
    assert (base.name, base.license) == (NAME, "mit")
    assert base.files == {name: hash_file(source / name) for name in names}
    assert set(downloads) == {*names, "README.md"}
    assert parse_pinned_base(base.to_document()) == base


def test_same_files_have_the_same_digest_from_any_source(source: Path, downloads) -> None:
    local, hosted = pin_base(source)[0], pin_base("acme/tiny")[0]
    assert local.digest == hosted.digest
    assert local.name == f"tiny@{local.digest}"
    (source / "chat_template.jinja").write_text("{{ messages }}")
    assert pin_base(source)[0].digest != hosted.digest


def test_unsupported_model_is_refused_before_its_weights_are_downloaded(source: Path, downloads) -> None:
    (source / "config.json").write_text(json.dumps({"model_type": "mamba"}))
    with pytest.raises(Invalid, match="model_type = 'mamba'"):
        pin_base("acme/tiny")
    assert downloads == ["config.json"]


@pytest.mark.parametrize("name", ["tokenizer_config.json", "model.safetensors"])
def test_edited_file_in_the_cache_is_not_pinned_under_the_hubs_name(name, source, tmp_path, monkeypatch) -> None:
    content = (source / name).read_bytes()
    git_id = hashlib.sha1(b"blob %d\0%b" % (len(content), content), usedforsecurity=False).hexdigest()
    snapshot = source.rename(tmp_path / COMMIT)
    blob = (snapshot / name).rename(tmp_path / (git_id if name.endswith(".json") else hash_file(snapshot / name)))
    (snapshot / name).symlink_to(blob)
    monkeypatch.setattr("huggingface_hub.snapshot_download", lambda *_, **__: snapshot)
    assert pin_base("acme/tiny")[0].name == NAME
    blob.write_bytes(content + b" ")
    with pytest.raises(Invalid, match=f"cached copy of {name} differs"):
        pin_base("acme/tiny")


def test_weights_outside_the_pinned_files_are_refused(source: Path) -> None:
    (source / "model.safetensors").rename(source / "model-00001-of-00002.safetensors")
    (source / "model.safetensors.index.json").write_text('{"weight_map": {"lm_head": "consolidated.safetensors"}}')
    with pytest.raises(Invalid, match=r"needs consolidated\.safetensors"):
        pin_base(source)


def test_model_without_safetensors_is_refused_by_name(source: Path) -> None:
    (source / "model.safetensors").rename(source / "pytorch_model.bin")
    with pytest.raises(Invalid, match=r"has no model\.safetensors"):
        pin_base(source)


@pytest.mark.parametrize(
    "change",
    [
        {"files": {"../config.json": "0" * 64}},
        {"files": {"modeling.py": "0" * 64}},
        {"files": {"config.json": 7}},
        {"repository": "../../home"},
        {"commit": "main"},
    ],
)
def test_malformed_pin_is_refused(source: Path, change: dict) -> None:
    document = pin_base(source)[0].to_document()
    files = document["files"] | change.get("files", {})
    with pytest.raises(Invalid, match="the base model's"):
        parse_pinned_base(document | change | {"files": files})


@pytest.mark.parametrize("name", ["acme/tiny", "acme/tiny@", "acme/tiny@main", f"a/b/c@{COMMIT}"])
def test_name_without_a_commit_is_not_pinned(name: str) -> None:
    assert not is_pinned_name(name)


def test_other_bytes_than_the_pinned_ones_are_not_prepared(source: Path, folder: BaseFolder, downloads) -> None:
    base, _ = pin_base("acme/tiny")
    (source / "tokenizer_config.json").write_text("{}")
    with pytest.raises(Invalid, match=r"tokenizer_config\.json is missing, or is not the file"):
        prepare_base(base, folder=folder)
    assert not folder.has(base)


def test_missing_base_is_no_verdict_and_is_not_remembered(source: Path, folder: BaseFolder) -> None:
    base, _ = pin_base(source)
    with pytest.raises(Retry, match="is not on this machine") as caught:
        folder.open(base)
    assert caught.value.reason is Reason.BASE_UNAVAILABLE
    assert caught.value.reason not in MACHINE_REASONS | LASTING_REASONS
    assert prepare_base(base, source, BaseFolder(folder.root)) == folder.open(base)


def test_damage_to_any_file_is_noticed_and_repaired(source: Path, folder: BaseFolder) -> None:
    base, _ = pin_base(source)
    for name in sorted(path.name for path in prepare_base(base, source, folder).iterdir() if path.name != SOURCE):
        path = folder.open(base) / name
        content = bytearray(path.read_bytes())
        content[0 if name == MANIFEST else -1] ^= 1
        path.unlink()
        assert not folder.has(base)
        path.write_bytes(content)
        assert not folder.has(base)
        assert folder.list_ready_names() == []
        prepare_base(base, source, folder)
        assert folder.list_ready_names() == [base.name]


def test_ready_base_needs_no_download_and_leaves_none_behind(folder: BaseFolder, downloads) -> None:
    base = add_base("acme/tiny", folder)
    downloads.clear()
    assert add_base(NAME, folder) == base
    assert downloads == []
    assert [path.name for path in folder.root.iterdir()] == [base.digest]


def test_two_commits_with_the_same_files_share_one_folder(source: Path, folder: BaseFolder) -> None:
    first = add_base(NAME, folder, source=source)
    second = replace(first, commit="d" * 40)
    assert prepare_base(second, folder=folder) == folder.open(first)
    assert folder.list_ready_names() == [NAME, second.name]


def test_local_base_is_never_looked_up_on_the_hub(source: Path, folder: BaseFolder, downloads, monkeypatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(source.with_name("cache")))  # the user's own may record this base's folder
    base, _ = pin_base(source)
    for attempt in (lambda: add_base(base.name, folder), lambda: prepare_base(base, folder=folder)):
        with pytest.raises(Invalid, match="--from FOLDER"):
            attempt()
    assert downloads == []
    with pytest.raises(Invalid, match="does not have the files"):
        add_base(f"tiny@{'0' * 64}", folder, source=source)


def test_command_takes_the_evaluators_settings(folder: BaseFolder, downloads) -> None:
    def run(*arguments: str, bases: str = ""):
        return CliRunner().invoke(base_command, arguments, env={"BASES": bases, "BASES_FOLDER": str(folder.root)})

    assert run("add").stdout == "no base models\n"
    assert "without its commit" in str(run("add", bases="acme/tiny").exception)
    assert run("add", bases=NAME).stdout == run("list").stdout == f"{NAME}  mit, ready\n"


def test_transformers_gets_the_copy_from_which_a_local_base_was_last_added(source, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    base, _ = pin_base(source)
    for name in ("copy", "moved"):
        source = source.rename(tmp_path / name)
        with pytest.raises(Invalid, match=f"base add {base.name} --from FOLDER"):
            download_base(base)
        add_base(base.name, get_base_folder(), source=source)
        assert download_base(base) == source
    (source / "tokenizer.json").write_text("{}")
    with pytest.raises(Invalid, match="is not the file that"):
        download_base(base)
