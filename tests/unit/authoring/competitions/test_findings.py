"""Tests of how a competition's findings are refused, accepted, remembered and printed, through the public API."""

import json

import numpy as np
import pandas as pd
import pytest
from click.testing import CliRunner
from tokenizers import Tokenizer, models, normalizers, pre_tokenizers, trainers

import zarathustra
from tests.kit.media import build_reviews
from zarathustra.cli.main import cli
from zarathustra.sdk.projects.saved_findings import ACCEPTED_FILE, FILE, load_findings
from zarathustra.telemetry.user_warnings import print_warnings

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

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

    assert list_refused(create, folder, table) == {"leaked-target", "rounded-target", "secret-in-data"}
    assert list_refused(create, folder, table, accept=["leaked-target"]) == {"rounded-target", "secret-in-data"}
    assert not list(tmp_path.iterdir())

    create(folder, table, accept=["leaked-target", "rounded-target", "perfect-baseline"])
    assert list_refused(zarathustra.check_project, folder) == {"secret-in-data"}


def test_creation_names_a_key_in_a_category_once_and_check_refuses_it(tmp_path):
    draft = create(tmp_path / "p", TABLE.assign(source=["web", TOKEN] * 450))

    assert [finding.rule for finding in draft.findings] == ["secret-in-data"]
    assert len(zarathustra.check_project(tmp_path / "p", force=True).findings) == 1


def test_good_linear_fit_is_not_ruined_by_the_most_extreme_validation_rows(tmp_path):
    table = TABLE.assign(y=X + NOISE / 300)
    draft = create(tmp_path / "p", table, accept=["leaked-target", "perfect-baseline"])

    (linear,) = (one.score for one in draft.estimates if one.model == "linear model")
    assert draft.measure.to_value(linear) == pytest.approx(1 / 300, rel=0.15)
    assert "score to beat" not in draft.notes


def test_prize_follows_the_hidden_rows_if_validation_is_far_off(tmp_path):
    table = TABLE.assign(day=range(900), y=X + np.where(np.arange(900) < 400, 0.2, 0.8) * NOISE)
    draft = create(tmp_path / "p", table, time_column="day")
    report = zarathustra.check_project(tmp_path / "p")

    assert draft.artefacts.spec.metadata.baseline_score == pytest.approx(report.tried.test_score, rel=0.05)
    assert draft.artefacts.spec.metadata.baseline_score != report.tried.test_score  # that would be a checksum
    assert "score to beat" in draft.notes
    assert "stale-estimate" not in [finding.rule for finding in report.findings]


def test_summaries_fit_one_screen(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    TABLE.to_csv("rows.csv", index=False)
    init = "init p --data rows.csv --target y --holdout 0.6 --deadline 30d --prize 1ETH --baseline linear"

    for command in (init, "check p"):
        result = CliRunner().invoke(cli, ["project", *command.split()], catch_exceptions=False)
        assert (result.exit_code, len(result.stdout.splitlines()) <= 24) == (0, True), result.output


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
