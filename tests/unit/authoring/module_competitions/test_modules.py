"""Competitions on the owner's module: what is published, how entries score, and what is refused."""

import json
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest
import torch
from click.testing import CliRunner
from safetensors.numpy import load
from torch import nn
from torch.utils.data import ConcatDataset, Subset, TensorDataset

from tests.kit import module_competitions
from tests.kit.module_competitions import Classifier, build_rows, create, cross_entropy
from zarathustra import Refusal, check_project, create_continuous
from zarathustra.authoring.module_competitions import secrets
from zarathustra.cli.main import cli
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import concatenate_rows, select_rows
from zarathustra.files.weights import encode_weights
from zarathustra.formats.metadata import DatasetInfo, parse_metadata, restore_terms
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.publishing.folders import load_project

TRAIN, TEST = build_rows(300, 0), build_rows(1000, 1)


def with_columns(**functions):
    """Return the arguments for rows with further columns, each of which is a function of the usual ones."""
    parts = {"data": TRAIN, "test": TEST}
    return {part: rows | {name: compute(rows) for name, compute in functions.items()} for part, rows in parts.items()}


async def score(folder, *modules):
    project = load_project(folder)
    entries = [encode_weights(module.state_dict(), project.spec.architecture) for module in modules]
    return await score_test_set(project.artefacts, project.test_set, entries)


@pytest.mark.parametrize("options", [{}, {"loss": cross_entropy}])
async def test_honest_entry_has_torchs_score_and_is_paid_but_noisy_copies_are_not(tmp_path, options):
    draft, copies = create(tmp_path / "p", **options), [Classifier() for _ in range(20)]
    for seed, copy in enumerate(copies):
        copy.weight.data += 0.005 * torch.randn(3, 6, generator=torch.Generator().manual_seed(seed))
    honest, *noisy = await score(tmp_path / "p", Classifier(3), *copies)

    hidden = {name: torch.tensor(values) for name, values in load(draft.test_set).items()}
    expected = cross_entropy(Classifier(3)(hidden["x"]), hidden["label"].long().flatten()).mean().item()
    assert draft.measure.to_value(honest.challenger_score) == pytest.approx(expected, abs=2e-6)
    assert honest.gain_lower_bound < honest.challenger_score - honest.champion_score
    assert draft.prize.compute_reward(honest.gain_lower_bound) == 10**18
    assert 0 < max(copy.gain_lower_bound for copy in noisy) < load_project(tmp_path / "p").terms.min_gain
    assert "The smallest gain that can win is about 0.03" in draft.describe_gains()
    assert draft.warnings == []


def test_several_target_columns_are_refused_with_that_cause_even_if_labels_are_missing(tmp_path):
    rows = with_columns(other=lambda rows: np.where(rows["label"] > 0, 1.0, np.nan))
    with pytest.raises(Invalid, match="a metric takes one target: stack the columns"):
        create(tmp_path / "p", **rows, target=["label", "other"])


def test_public_files_have_no_hidden_row_and_no_leaderboard_label(tmp_path):
    validation = build_rows(50, 2)
    test = concatenate_rows(
        [TEST, *(select_rows(rows, slice(count)) for rows, count in [(TRAIN, 7), (validation, 5), (TEST, 90)])]
    )
    draft = create(tmp_path / "p", test=test, validation=validation, classes=["a", "b", "c"], tokenizer="org/name")

    public = b"".join(path.read_bytes() for path in (tmp_path / "p").iterdir())
    hidden, shown = load(draft.test_set)["x"], load(draft.artefacts.leaderboard)
    assert not any(row.tobytes() in public for row in hidden)
    assert list(shown) == ["x"]
    assert sorted([*hidden.tolist(), *shown["x"].tolist()]) == sorted(TEST["x"].tolist())
    assert "7 repeat training rows, 5 repeat validation rows, 90 repeat other test rows" in draft.warnings[0]
    np.testing.assert_equal(load(draft.artefacts.data)["x"][-50:], validation["x"])
    about = draft.artefacts.spec.metadata
    assert about.dataset == DatasetInfo(("label",), 50, "org/name", ("a", "b", "c"))
    assert parse_metadata(restore_terms(about, b'{"format": "metadata/1", "title": "t"}')).dataset == about.dataset


def as_torchvision(rows, names):
    data = TensorDataset(torch.tensor(rows["x"]), torch.tensor(rows["label"]))
    data.classes, data.target_transform = list(names), torch.tensor
    return Subset(ConcatDataset([data]), range(len(data)))


def as_hugging_face(rows, names):
    data = TensorDataset(torch.tensor(rows["x"]), torch.tensor(rows["label"]))
    data.features = {"target": SimpleNamespace(names=list(names))}
    return data


@pytest.mark.parametrize("build", [as_torchvision, as_hugging_face])
def test_rows_that_number_the_classes_differently_are_refused(tmp_path, build):
    parts = {"data": build(TRAIN, "abc"), "test": build(TEST, "abc")}
    for part in ("test", "validation"):
        with pytest.raises(Invalid, match=f"'c' is number 2, but 1 in the {part} rows"):
            create(tmp_path / "p", **parts | {part: build(build_rows(1000, 2), "acb")})
    assert create(tmp_path / "p", **parts).artefacts.spec.metadata.dataset.classes == ("a", "b", "c")


def test_scripted_module_is_refused_by_both_kinds_of_project(tmp_path):
    scripted = torch.jit.ScriptModule()  # what `torch.jit.script` returns before PyTorch 2.16
    module, evaluator = nn.Sequential(nn.Linear(6, 3), scripted), tmp_path / "evaluator.py"
    evaluator.write_text("def evaluate(model, rng):\n    return model(rng.normal(size=(64, 6))) ** 2\n")
    with pytest.raises(Invalid, match="compiled with TorchScript"):
        create(tmp_path / "p", module=module)
    with pytest.raises(Invalid, match="compiled with TorchScript"):
        create_continuous(tmp_path / "p", module, torch.zeros(1, 6), evaluator, goal=1e-5, best=0)


def test_ignored_index_is_not_published_and_hides_no_duplicate(tmp_path):
    test = concatenate_rows([TEST, TRAIN]) | {"index": np.arange(1300)}
    draft = create(
        tmp_path / "p", data=TRAIN | {"index": np.arange(300)}, test=test, call=lambda model, x, **_: model(x)
    )
    assert draft.notes["not published"] == "index"
    assert set(load(draft.artefacts.data)) == {"x", "label"}
    assert "300 repeat training rows" in draft.warnings[0]


def test_ignored_argument_hides_no_duplicate_and_keeps_its_small_type(tmp_path):
    test = concatenate_rows([TEST, TRAIN]) | {"index": np.arange(1300)}
    draft = create(
        tmp_path / "p", data=TRAIN | {"index": np.arange(300)}, test=test, call=lambda model, x, index: model(x)
    )
    assert "seems to ignore the column index" in draft.warnings[0]
    assert "300 repeat training rows" in draft.warnings[1]
    assert load(load_project(tmp_path / "p").artefacts.data)["index"].dtype == np.uint16


def test_loss_needs_a_direction_which_best_implies(tmp_path):
    def score(logits, label):
        return 4 - cross_entropy(logits, label)

    with pytest.raises(Invalid, match="your `loss` could return losses or scores"):
        create(tmp_path / "p", loss=score, higher_is_better=None)
    for loss, best, direction in ((cross_entropy, 0, "lower is better"), (score, 4, "higher is better")):
        draft = create(tmp_path / f"p{best}", loss=loss, best=best)
        assert draft.notes["direction"] == direction
        assert (draft.artefacts.spec.measure.factor > 0) == (best == 4)


def test_known_validation_rows_and_a_replaced_baseline_get_warnings(tmp_path):
    draft = create(tmp_path / "p", validation=select_rows(TRAIN, slice(40)))
    assert draft.warnings[0].startswith("40 validation rows repeat")
    assert check_project(tmp_path / "p").warnings == list(draft.warnings)
    weights = encode_weights(Classifier(1.5).state_dict(), draft.artefacts.spec.architecture)
    (tmp_path / "p" / "initial.safetensors").write_bytes(weights)
    about_rows, about_baseline = check_project(tmp_path / "p").warnings
    assert about_rows == draft.warnings[0]
    assert "If you have replaced it" in about_baseline


def test_groups_stay_together(tmp_path):
    patients = np.arange(1000) % 100
    draft = create(tmp_path / "p", test=TEST | {"patient": [f"p{number}" for number in patients]}, group="patient")
    by_row = dict(zip(map(bytes, TEST["x"]), patients, strict=True))
    hidden = np.array([by_row[bytes(row)] for row in load(draft.test_set)["x"]]).reshape(75, 10)
    assert (hidden == hidden[:, :1]).all()


async def test_own_score_takes_masks_weights_and_several_outputs(tmp_path):
    smoothing = torch.tensor(0.5)

    def dice(outputs, mask):
        found = (4 * outputs["logits"]).sigmoid()
        return 2 * torch.where(mask, found, 0).sum(1) / (found.sum(1) + mask.sum(1) + smoothing)

    rows = with_columns(mask=lambda rows: rows["x"][:, :3] > 0)
    options = {"target": "mask", "weight": "label", "metric": "Dice", "best": 1}
    draft = create(tmp_path / "p", **rows, **options, loss=dice, call=lambda model, x: {"logits": model(x), "x": x})
    (better,) = await score(tmp_path / "p", Classifier(3))

    values = dice({"logits": Classifier(3)(torch.tensor(TEST["x"]))}, torch.tensor(rows["test"]["mask"]))
    expected = np.average(values.detach().numpy(), weights=TEST["label"])
    assert draft.measure.format_score(better.challenger_score) == f"Dice {expected:.4f}"
    assert better.gain_lower_bound > 0
    assert (draft.notes["also published"], draft.artefacts.leaderboard) == ("the values of smoothing", b"")
    source = (tmp_path / "p" / "model.py").read_text()
    assert all(part in source for part in ("def dice(outputs, mask)", "loss = dice", "call = lambda model, x:"))
    assert "tmp_path" not in source


@pytest.mark.parametrize(("metric", "unit"), [("rmse", 1), ("rmse", 1e5), ("mse", 1e-4)])
async def test_errors_of_any_size_keep_their_unit(tmp_path, metric, unit):
    rows = with_columns(label=lambda rows: unit * rows["x"][:, :3])
    draft = create(tmp_path / "p", **rows, metric=metric, call=lambda model, x: unit * model(x))
    (baseline,) = await score(tmp_path / "p")
    squared = np.mean(np.square(unit / 2 * load(draft.test_set)["x"][:, 3:]))
    expected = squared if metric == "mse" else squared**0.5
    assert draft.measure.to_value(baseline.champion_score) == pytest.approx(expected, rel=1e-4, abs=0)
    assert ("target_scale" in json.loads(draft.artefacts.evaluator)) == (unit != 1)


def test_class_is_ranked_on_few_rows(tmp_path):
    create(tmp_path / "p", prize=None, invited=True, test=build_rows(120, 1))
    project = load_project(tmp_path / "p")
    assert (project.terms.is_class, project.measure.is_plain_gain) == (True, True)


@pytest.mark.parametrize(
    ("options", "warning"),
    [
        ({"proven": False}, "luck can decide"),
        ({"module": Classifier(0)}, "Is it trained"),
    ],
)
def test_owner_is_warned_of_an_easy_prize(tmp_path, options, warning):
    assert warning in " ".join(create(tmp_path / "p", **options).warnings)


@pytest.mark.parametrize(("metric", "width"), [("log-loss", 3), ("accuracy", 1)])
def test_sigmoid_is_refused_if_it_changes_the_score(tmp_path, metric, width):
    labels = with_columns(label=lambda rows: rows["label"] if width > 1 else 1 * (rows["label"] == 0))
    options = {"call": lambda model, x: model(x)[:, :width].sigmoid(), "metric": metric, **labels}
    with pytest.raises(Refusal, match=r"look like probabilities.*probability-outputs"):
        create(tmp_path / "p", **options)
    create(tmp_path / "p", accept=["probability-outputs"], **options)
    assert "probability-outputs" in [finding.rule for finding in check_project(tmp_path / "p").findings]


@pytest.mark.parametrize("has_text", [True, False], ids=["in a text column", "only in the tokens"])
def test_token_behind_published_ids_stops_the_check(tmp_path, monkeypatch, has_text):
    token, module = "ghp_" + "aB3" * 12, Classifier()
    words = SimpleNamespace(decode_batch=lambda rows: [token if row == [1] else "plain" for row in rows])
    monkeypatch.setattr(secrets, "load_cached_tokenizer", lambda _name: words)
    columns = {"input_ids": lambda rows: 1 * (np.arange(len(rows["label"]))[:, None] == 500)}
    if has_text:
        columns["text"] = lambda rows: ["plain"] * (len(rows["label"]) - 1) + [token]
    options = {"call": lambda model, x, input_ids: model(x + input_ids), "tokenizer": None if has_text else "lab/words"}
    create(tmp_path / "p", module=module, **options, **with_columns(**columns))

    with pytest.raises(Refusal, match="test data has a GitHub token"):
        check_project(tmp_path / "p")


def test_softmax_is_harmless_if_only_the_top_class_counts(tmp_path):
    assert create(tmp_path / "p", call=lambda model, x: model(x).softmax(1), metric="accuracy").warnings == []


TEMPERATURE = torch.ones((), requires_grad=True)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"test": None}, "pass `test`"),
        ({"module": Classifier}, "an instance"),
        ({"metric": None}, "pass a `metric`"),
        ({"best": 0}, "your own `loss`"),
        ({"after": 1}, "needs a network"),
        ({"force": True}, "only for a next round"),
        ({"call": lambda model, x: model(x).softmax(1)}, "Remove the softmax"),
        ({"loss": lambda out, label: out.logsumexp(1) - out.gather(1, label[:, None])[:, 0]}, "always returns 1e.09"),
        ({"test": build_rows(499, 1)}, "at least 500 new rows, but has 499"),
        ({"data": TEST}, "1,000 repeat training rows"),
        ({"data": build_rows(5, 0)}, "at least 32 rows"),
        ({"test": {"x": TEST["x"]}}, "lack the numeric column 'label'"),
        ({"test": TEST | {"x": TEST["x"].astype(int)}}, "floats in the training rows, but integers"),
        ({"test": TEST | {"label": TEST["label"] - 1}}, "has the value -1"),
        ({"test": TEST | {"site": TEST["label"]}, "group": "site"}, "32 groups"),
        (with_columns(x=lambda rows: ["a text"] * len(rows["x"])), "tokenize"),
        ({"test": TEST | {"label": TEST["label"] * np.nan}}, "no test row has a label"),
        ({"ordered": "yes"}, "True or False"),
        ({"ordered": True, "group": "site"}, "`ordered` and `group` cannot be combined"),
        (with_columns(extra=lambda rows: rows["x"]), "`drop` columns"),
        (
            {**with_columns(kind=lambda rows: rows["label"]), "call": lambda model, x, kind: model(x)},
            "copy of the target",
        ),
        ({"drop": ["lable"]}, "no column 'lable'"),
        ({"classes": ["a", "b"]}, "2 class names"),
        ({"metric": "auc"}, "two classes"),
        ({"metric": "rmse"}, "cannot compare 3 outputs"),
        ({"tokenizer": "/home/me/tokenizer.json"}, "name on Hugging Face"),
        ({"loss": nn.CrossEntropyLoss()}, "one number for each row"),
        ({"loss": lambda out, label: cross_entropy(out / TEMPERATURE, label)}, "trainable tensor"),
        ({"loss": lambda out, label: cross_entropy(out, label) / label}, "NaN or infinity"),
        ({"loss": lambda out, label: cross_entropy(out, label) - 5}, "pass `best`"),
        ({"loss": cross_entropy, "best": 1}, "both sides of `best`"),
        ({"loss": cross_entropy, "best": 1, "higher_is_better": False}, "`best` must be better"),
        (
            {"loss": lambda out, label: (-cross_entropy(out, label)).exp(), "module": Classifier(3)},
            "`higher_is_better`",
        ),
        ({"loss": lambda out, label: cross_entropy(out, label) * 1e-13}, "operators would compute other"),
    ],
)
def test_refusal_names_its_cause_and_writes_nothing(tmp_path, options, message):
    with pytest.raises(Invalid, match=message):
        create(tmp_path / "new" / "p", **options)
    assert not (tmp_path / "new").exists()


@pytest.mark.slow
def test_more_rows_than_operators_can_score_are_refused_and_not_cut(tmp_path):
    module = nn.Sequential(nn.Linear(6, 256), nn.Linear(256, 256), nn.Linear(256, 3))

    def call(model, x):
        return model(x[:, None] * torch.linspace(0, 1, 2048)[:, None]).mean(1)

    with pytest.raises(Invalid, match=r"at most [\d,]+ hidden rows, not 295,000. Pass fewer"):
        create(tmp_path / "p", module=module, call=call, test=build_rows(300_000, 1))


def test_command_line_writes_the_same_competition(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    np.savez("train.npz", **TRAIN)
    np.savez("test.npz", **TEST)
    command = [
        "project",
        "init",
        "cli",
        "--module",
        f"{module_competitions.__file__}:Classifier",
        "--data",
        "train.npz",
    ]
    assert "needs --test" in CliRunner().invoke(cli, command).output
    command += ["--test", "test.npz", "--deadline", "30d", "--loss", "cross_entropy", "--metric", "NLL", "--best=0"]
    command += ["--ordered"]
    assert "--goal cannot be combined with --test" in CliRunner().invoke(cli, [*command, "--goal", "1"]).output
    result = CliRunner().invoke(cli, command)
    assert "Scores on 1,000 hidden rows" in result.output, result.output
    np.testing.assert_equal(load(load_project(Path("cli")).test_set)["x"], TEST["x"])
    command[2], command[-1] = "shuffled", "--unordered"
    assert CliRunner().invoke(cli, command).exit_code == 0
    assert load_project(Path("shuffled")).spec.metadata.dataset.ordered is False
    draft = create(Path("api"), loss=cross_entropy, metric="NLL")
    assert json.loads(load_project(Path("cli")).artefacts.evaluator) == json.loads(draft.artefacts.evaluator)
