"""Tests of how a competition's findings are refused, accepted, remembered and printed, through the public API."""

import json

import numpy as np
import pandas as pd
import pytest
from tokenizers import Tokenizer, models, normalizers, pre_tokenizers, trainers

import zarathustra
from tests.kit.media import build_reviews
from zarathustra.sdk.projects.saved_findings import ACCEPTED_FILE, FILE, load_findings
from zarathustra.telemetry.user_warnings import print_warnings

X, NOISE = np.random.default_rng(0).normal(size=(2, 900))
TABLE = pd.DataFrame({"x": X, "y": X + NOISE / 2})
TOKEN = "ghp_" + "aB3" * 12
OPTIONS = {"deadline": "30d", "prize": "2 ETH", "holdout": 0.6, "baseline": "linear"}


def create(folder, table=TABLE, **options):
    return zarathustra.create_competition(folder, table, **{"target": "y", **OPTIONS, **options})


def list_refused(call, *arguments, **options):
    with pytest.raises(zarathustra.Refusal) as refusal:
        call(*arguments, **options)
    return {finding.rule for finding in refusal.value.findings}


def test_creation_refuses_with_all_findings_and_waives_only_the_named_ones(tmp_path):
    folder, table = tmp_path / "p", TABLE.assign(y=TABLE.y + 2**20, copy=TABLE.y, source=["web", TOKEN] * 450)

    assert list_refused(create, folder, table) == {"leaked-target", "rounded-target"}
    assert list_refused(create, folder, table, accept=["leaked-target"]) == {"rounded-target"}
    assert not list(tmp_path.iterdir())

    create(folder, table, accept=["leaked-target", "rounded-target", "perfect-baseline"])
    assert list_refused(zarathustra.check_project, folder) == {"secret-in-data"}


def test_folder_remembers_accept_but_not_force(tmp_path):
    create(folder := tmp_path / "p", TABLE.assign(source=["web", TOKEN] * 450))

    (overridden,) = zarathustra.check_project(folder, force=True).overridden
    assert "GitHub token" in overridden
    assert list_refused(zarathustra.check_project, folder) == {"secret-in-data"}

    zarathustra.check_project(folder, accept=["secret-in-data", "second-project"])
    assert [finding.rule for finding in zarathustra.check_project(folder).findings] == ["secret-in-data"]
    assert json.loads((folder / ACCEPTED_FILE).read_text()) == {"format": "accepted/1", "rules": ["secret-in-data"]}


def test_script_prints_each_finding_once(tmp_path):
    printed = []
    with print_warnings(printed.append):
        draft = create(tmp_path / "p", TABLE.assign(y=NOISE))
        printed += [str(draft), str(zarathustra.check_project(tmp_path / "p"))]

    text = " ".join(" ".join(printed).split())
    assert "useless-baseline" in [finding.rule for finding in draft.findings]
    assert {text.count(warning) for warning in draft.warnings} == {1}
    assert all("useless-baseline" in summary for summary in printed[-2:])


def test_warnings_of_release_0_12_0_keep_their_effect(tmp_path):
    create(folder := tmp_path / "p")
    records = [
        {"text": "The baseline is weak.", "objects": True, "files": {"initial.safetensors": "of another baseline"}},
        {"text": "A column leaks.", "objects": True, "files": {"evaluator.py": ""}},
        {"text": "Some rows repeat.", "objects": False, "files": {"evaluator.py": ""}},
    ]
    (folder / FILE).write_text(json.dumps({"format": "warnings/2", "warnings": records}))

    assert list_refused(zarathustra.check_project, folder) == {"saved-objection"}
    assert zarathustra.check_project(folder, force=True).warnings == ["A column leaks.", "Some rows repeat."]
    (folder / "initial.safetensors").unlink()
    records[0]["files"]["initial.safetensors"] = ""
    (folder / FILE).write_text(json.dumps({"format": "warnings/2", "warnings": records}))
    assert load_findings(folder)[0].rule == "weak-baseline"


@pytest.mark.parametrize("has_tokenizer", [False, True])
@pytest.mark.parametrize("place", [0, -1], ids=["public", "hidden"])
def test_token_in_a_text_stops_the_check(tmp_path, has_tokenizer, place):
    random = np.random.default_rng(0)
    words = list(random.choice(["".join(random.choice(list("abcdefghij"), 4)) for _ in range(300)], 28_000))
    words.insert(place, TOKEN)
    (corpus := tmp_path / "corpus.txt").write_text(" ".join(words))
    tokenizer = Tokenizer(models.WordLevel(unk_token="?"))
    tokenizer.normalizer, tokenizer.pre_tokenizer = normalizers.Lowercase(), pre_tokenizers.Whitespace()
    tokenizer.train_from_iterator(
        [word for word in words if word != TOKEN], trainers.WordLevelTrainer(special_tokens=["?"])
    )
    tokenizer.save(str(path := tmp_path / "tokenizer.json"))

    create(tmp_path / "p", corpus, target=None, holdout=0.3, tokenizer=path if has_tokenizer else None)

    assert list_refused(zarathustra.check_project, tmp_path / "p") == {"secret-in-data"}


def test_token_in_a_hidden_sentence_stops_even_a_class(tmp_path):
    reviews = pd.DataFrame(build_reviews(720)).assign(zarathustra_split=["train"] * 400 + ["test"] * 320)
    text = next(name for name in reviews if name not in ("label", "zarathustra_split"))
    reviews.loc[719, text] += f" {TOKEN}"

    zarathustra.create_competition(tmp_path / "p", reviews, target="label", deadline="30d", invited=True)

    assert list_refused(zarathustra.check_project, tmp_path / "p") == {"secret-in-data"}
