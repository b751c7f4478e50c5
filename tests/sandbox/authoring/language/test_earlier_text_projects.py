"""A text project of release 0.12.0, whose evaluator has its own tokenizer, keeps its scores and serves contributors.

That release created the archive's files from a tiny GPT-2, and computed SCORES.
"""

import zipfile
from pathlib import Path

import numpy as np
import pytest

import zarathustra
from zarathustra.files.arrays import encode_data_set
from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.sdk.evaluation.text_samples import sample_completions
from zarathustra.sdk.projects.folder import load_artefacts
from zarathustra.sdk.projects.tokenizer_files import build_tokenizer_files

SCORES = (
    *(-2532068, -1647231, -2312438, -2532068, -2532068, -2312438, -1047593, -2032225),
    *(-2312438, -2532068, -1647231, -1647231, -2312438, -2532068, -2032225, -2312438),
)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    with zipfile.ZipFile(Path(__file__).with_name("text_project_of_0.12.0.zip")) as archive:
        archive.extractall(folder := tmp_path_factory.mktemp("earlier"))
    return folder


def test_scores_stay(kit, folder):
    assert kit.score_rounds(load_artefacts(folder)) == SCORES


def test_contributor_gets_tasks_completions_and_the_same_tokenizer(kit, folder):
    files = load_artefacts(folder)
    assert {row["completion"] for row in zarathustra.generate_tasks(folder, 50)} == {"7", "77"}
    assert [sample.completion for sample in sample_completions(files, files.parameters, is_trusted=False)] == ["7"] * 3

    written = folder / "written"
    written.mkdir()
    for name, content in build_tokenizer_files(files.evaluator, files.data).items():
        (written / name).write_bytes(content)
    ours, earlier, text = kit.load_tokenizer(written), kit.load_tokenizer(folder), "Say 1212 é猫<user><new word>"
    assert (ours(text), ours.eos_token) == (earlier(text), earlier.eos_token)


@pytest.mark.parametrize(
    "change",
    [
        {"tokenizer.table": np.frombuffer(b"[" * 100_000, np.uint8)},
        {"tokenizer.table": np.frombuffer(b'{"added": {"a": {}}}', np.uint8)},
        {"tokenizer.ends": np.tile([0, 200], 1000)},
        {"tokenizer.merges": np.full((3, 1), 9)},
        {"tokenizer.spellings": np.zeros(2**22 + 1, np.uint8)},
    ],
)
def test_malformed_tables_give_no_files(folder, monkeypatch, change):
    files, warnings = load_artefacts(folder), []
    monkeypatch.setattr("zarathustra.sdk.projects.tokenizer_files.warn_user", warnings.append)
    assert build_tokenizer_files(files.evaluator, encode_data_set(read_arrays(files.data) | change)) == {}
    assert "malformed or too large" in warnings[0]
