"""Tests for creating a language model project from a text file, and for the errors on unusable text."""

import json
from pathlib import Path

import pytest
from safetensors.numpy import load

from tests.kit.scoring.artefacts import SEED
from tests.kit.scoring.engines import score_job
from zarathustra.core.errors import Invalid
from zarathustra.core.promotion import LEVEL
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.token_stream import TOKENIZER
from zarathustra.formats.versions import EVALUATOR_4, OPT_IN_FORMATS, find_format, find_level
from zarathustra.scoring.jobs import ScoringJob
from zarathustra.sdk.publishing.folders import load_project
from zarathustra.sdk.publishing.owner import check_artefacts
from zarathustra.sdk.templates.folders import create_from_data
from zarathustra.sdk.templates.texts import build_text_start

TEXT = "".join(f"{number} is followed by {number + 1}.\n" for number in range(600))
PLACES = ["[UNK]", "is", "followed", "by", ".", "1", "2", "3", "4", "5", "6", "7", "8", "9", "0"]
WORDS = {word: place for place, word in enumerate(PLACES)}
RULES = {
    "version": "1.0", "truncation": None, "padding": None, "added_tokens": [], "normalizer": None,
    "pre_tokenizer": {"type": "Split", "pattern": {"Regex": "[a-z]+|[0-9.]"}, "behavior": "Removed", "invert": True},
    "post_processor": None, "decoder": None, "model": {"type": "WordLevel", "vocab": WORDS, "unk_token": "[UNK]"},
}  # fmt: skip


def write(folder: Path, name: str, content: str | bytes) -> Path:
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder / name


def test_byte_level_text_project_is_scored_in_bits_per_byte(tmp_path: Path) -> None:
    start = build_text_start(write(tmp_path, "counting.txt", TEXT), None)
    artefacts = start.artefacts

    check_artefacts(artefacts, rounds=start.rounds)
    run = score_job(
        ScoringJob(
            artefacts.architecture, artefacts.evaluator, artefacts.parameters, start.rounds, SEED, artefacts.data
        )
    )

    assert all(-5_000_000 < score < -3_500_000 for score in run.scores)  # about the entropy of letter frequencies
    assert run.largest_difference > 0

    create_from_data(tmp_path / "new", artefacts, start.rounds, formats=OPT_IN_FORMATS)
    written = load_project(tmp_path / "new").artefacts
    check_artefacts(written, rounds=start.rounds)
    assert (find_format(written.evaluator), find_level(written.evaluator)) == (EVALUATOR_4, LEVEL)


def test_tokenizer_is_bundled_with_the_data(tmp_path: Path) -> None:
    rules = json.dumps(RULES)
    start = build_text_start(write(tmp_path, "a.txt", TEXT), write(tmp_path, "tokenizer.json", rules))

    check_artefacts(start.artefacts, rounds=start.rounds)
    stored = load(start.artefacts.data)
    assert stored[TOKENIZER].tobytes() == rules.encode()
    assert stored["text"][:7].tolist() == [WORDS[one] for one in ("0", "is", "followed", "by", "1", ".", "1")]
    assert json.loads(start.artefacts.evaluator)["bytes_per_token"] > 2


@pytest.mark.parametrize(
    ("text", "rules", "reason", "message"),
    [
        (TEXT[:4000], None, Reason.BAD_DATA, "too short"),
        (TEXT, '{"model_max_length": 512}', Reason.BAD_DATA, "not a tokenizer.json"),
        (TEXT, b"\x0a\x0esentencepiece\xff", Reason.BAD_DATA, "not a tokenizer.json"),
    ],
    ids=["short", "settings", "sentencepiece"],
)
def test_unsuitable_text_project_input_is_rejected_with_a_reason(
    text: str | bytes, rules: str | bytes | None, reason: Reason, message: str, tmp_path: Path
) -> None:
    tokenizer = None if rules is None else write(tmp_path, "tokenizer.json", rules)
    with pytest.raises(Invalid, match=message) as caught:
        build_text_start(write(tmp_path, "a.txt", text), tokenizer)
    assert caught.value.reason is reason
