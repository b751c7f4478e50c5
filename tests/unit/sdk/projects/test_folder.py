"""Tests for creating and loading the project folder that `zarathustra project init` writes."""

from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import data_evaluator
from zarathustra.core.errors import Invalid
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.metadata import parse_metadata
from zarathustra.sdk.projects.folder import BASE, DATA, EVALUATOR, INITIAL, METADATA, load_artefacts
from zarathustra.sdk.publishing.owner import check_artefacts
from zarathustra.sdk.templates.folders import create_project

DROP_BOX = "https://drop.example.org"


def test_new_project_with_an_upload_service_is_publishable(tmp_path: Path) -> None:
    create_project(tmp_path / "new", drop_box=DROP_BOX)
    artefacts = load_artefacts(tmp_path / "new")
    check_artefacts(artefacts, rounds=32)
    assert parse_metadata(artefacts.metadata).drop_box == DROP_BOX
    create_project(tmp_path / "without")
    assert parse_metadata((tmp_path / "without" / METADATA).read_bytes()).drop_box == ""


@pytest.mark.parametrize(
    ("engines", "expected"),
    [(("cpu", "exact", "float32"), "float32"), (("cpu", "exact"), "exact"), (("cpu",), "cpu"), (None, "exact")],
)
def test_new_project_uses_the_best_engine_of_the_network(
    tmp_path: Path, engines: tuple[str, ...] | None, expected: str
) -> None:
    create_project(tmp_path, engines=engines) if engines else create_project(tmp_path)
    assert parse_architecture(load_artefacts(tmp_path).architecture).engine == expected


def test_base_file_next_to_the_architecture_is_loaded_as_an_artefact(tmp_path: Path) -> None:
    create_project(tmp_path / "new")
    base = (tmp_path / "new" / INITIAL).read_bytes()
    (tmp_path / "new" / BASE).write_bytes(base)
    assert load_artefacts(tmp_path / "new").base == base


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_saved_on_windows_load_in_the_form_operators_accept(tmp_path: Path, encoding: str) -> None:
    create_project(tmp_path / "new", drop_box="HTTPS://drop.example.org")
    clean = load_artefacts(tmp_path / "new")
    for path in (tmp_path / "new").glob("*.json"):
        path.write_text(path.read_text(), encoding=encoding, newline="\n")
    found = load_artefacts(tmp_path / "new")
    assert found == clean
    assert parse_metadata(found.metadata).drop_box == DROP_BOX


def test_extra_comma_is_reported_with_file_and_position(tmp_path: Path) -> None:
    create_project(tmp_path / "new")
    (tmp_path / "new" / METADATA).write_text('{"format": "metadata/1",\n "title": "x",\n}')
    with pytest.raises(Invalid, match=r"line 2, column 14: .*remove it .*metadata\.json"):
        load_artefacts(tmp_path / "new")


def test_float64_data_set_is_cast_and_its_reference_updated(tmp_path: Path) -> None:
    create_project(tmp_path / "new")
    arrays = {"x": np.arange(8_192.0).reshape(-1, 1) / 4_096, "y": np.arange(8_192, dtype=np.int32)}
    data = save(arrays)
    (tmp_path / "new" / DATA).write_bytes(data)
    (tmp_path / "new" / EVALUATOR).write_bytes(data_evaluator(data, rows=8_192))
    artefacts = load_artefacts(tmp_path / "new")
    check_artefacts(artefacts, rounds=32)
    assert {name: values.dtype for name, values in load(artefacts.data).items()} == {"x": np.float32, "y": np.int64}


def test_folder_with_only_macos_metadata_counts_as_empty(tmp_path: Path) -> None:
    (tmp_path / ".DS_Store").touch()
    create_project(tmp_path)


@pytest.mark.parametrize("address", ["drop.example.org", "ftp://drop.example.org", "https://a b"])
def test_invalid_upload_service_url_creates_no_files(tmp_path: Path, address: str) -> None:
    with pytest.raises(Invalid):
        create_project(tmp_path / "new", drop_box=address)
    assert not (tmp_path / "new").exists()


def test_create_project_warns_when_it_defaults_to_the_legacy_engine(tmp_path: Path) -> None:
    with pytest.warns(UserWarning, match='defaults to the legacy engine "exact"') as caught:
        create_project(tmp_path)
    assert caught[0].filename == __file__


@pytest.mark.filterwarnings("error::UserWarning")
def test_create_project_does_not_warn_about_a_chosen_engine(tmp_path: Path) -> None:
    create_project(tmp_path / "chosen", engines=("exact", "cpu"))
    create_project(tmp_path / "custom", tmp_path / "chosen" / "architecture.json")
