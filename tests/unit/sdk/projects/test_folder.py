"""Tests for creating and loading the project folder that `zarathustra project init` writes."""

import json
from pathlib import Path

import numpy as np
import pytest
from safetensors.numpy import load, save

from tests.kit.scoring.artefacts import data_evaluator
from zarathustra.authoring.templates.folders import SCAFFOLD, create_project
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import LEVEL
from zarathustra.formats.architecture import parse_architecture
from zarathustra.formats.metadata import parse_metadata
from zarathustra.formats.versions import EVALUATOR_3, EVALUATOR_4, find_format, find_level
from zarathustra.kinds.text.model import describe_model
from zarathustra.sdk.projects.folder import ARCHITECTURE, BASE, DATA, EVALUATOR, INITIAL, METADATA, load_artefacts
from zarathustra.sdk.publishing.owner import check_artefacts

DROP_BOX = "https://drop.example.org"


def test_new_project_with_an_upload_service_is_publishable(tmp_path: Path) -> None:
    create_project(tmp_path / "new", drop_box=DROP_BOX)
    artefacts = load_artefacts(tmp_path / "new")
    check_artefacts(artefacts, rounds=32)
    assert parse_metadata(artefacts.metadata).drop_box == DROP_BOX
    create_project(tmp_path / "without")
    assert parse_metadata((tmp_path / "without" / METADATA).read_bytes()).drop_box == ""


@pytest.mark.parametrize(("named", "written"), [("exact", "float32"), ("exact-large", "float32-large")])
def test_legacy_engine_of_a_custom_architecture_is_replaced(tmp_path: Path, named: str, written: str) -> None:
    (own := tmp_path / "own.json").write_text((SCAFFOLD / ARCHITECTURE).read_text().replace("float32", named, 1))
    create_project(tmp_path / "new", own)
    artefacts = load_artefacts(tmp_path / "new")
    assert (parse_architecture(artefacts.architecture).engine, find_format(artefacts.evaluator)) == (
        written,
        EVALUATOR_3,
    )


def test_language_model_gets_the_format_that_checks_causality(tmp_path: Path) -> None:
    (own := tmp_path / "own.json").write_text(json.dumps(describe_model(16, 8)))
    create_project(tmp_path / "new", own)
    evaluator = (tmp_path / "new" / EVALUATOR).read_bytes()
    assert (find_format(evaluator), find_level(evaluator)) == (EVALUATOR_4, LEVEL)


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
