"""Training rows that the owner hosts: creation writes and checks all of them, and `ModuleRows` reads them."""

import asyncio
import shutil

import numpy as np
import pandas as pd
import pytest
import torch
from safetensors.numpy import load
from torch import nn
from torch.utils.data import DataLoader

from tests.kit.module_competitions import Classifier, build_rows, create, limit_part_rows
from zarathustra import ModuleRows
from zarathustra.authoring.module_competitions.creation import write_module_competition
from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.core.errors import Invalid
from zarathustra.datasets.arrays import concatenate_rows, select_rows
from zarathustra.drafting.options import Options
from zarathustra.formats.hosted_rows import LINK
from zarathustra.telemetry.user_warnings import print_warnings

URL = "https://files.example/rows/"
TRAIN, VALIDATION, TEST = build_rows(450, 0), build_rows(40, 2), build_rows(500, 1)
HOSTED = np.random.default_rng(0).permutation(450)[-1]  # a row that is not in the sample
PAIRS = list(zip(TRAIN["x"], TRAIN["label"], strict=True))


@pytest.fixture(autouse=True)
def _small_files(monkeypatch):
    limit_part_rows(monkeypatch, 100)


def host(folder, **changes):
    return create(folder / "p", **{"data": TRAIN, "test": TEST, "hosted_at": URL, **changes})


def download(folder):
    (folder / "p.training").rename(folder / "p" / "training")
    return ModuleRows(folder / "p")


def list_rows(rows):
    return sorted(zip(rows["x"].tolist(), rows["label"].tolist(), strict=True))


def change_hosted_row(rows, name, value):
    values = rows[name].astype(np.result_type(rows[name], value))
    values[HOSTED] = value
    return rows | {name: values}


def to_batch(rows):
    return {"x": torch.tensor(np.stack([x for x, _ in rows])), "label": torch.tensor([label for _, label in rows])}


@pytest.mark.parametrize(
    "data",
    [
        TRAIN,
        [{"x": x, "label": label} for x, label in PAIRS],
        pd.DataFrame({"x": list(TRAIN["x"]), "label": TRAIN["label"]}, index=range(450, 0, -1)),
        DataLoader(PAIRS, 16, collate_fn=to_batch),
    ],
    ids=["arrays", "rows", "frame", "loader"],
)
def test_entrant_gets_every_training_row_once(tmp_path, data):
    draft = host(tmp_path, data=data, validation=VALIDATION)
    about = draft.artefacts.spec.metadata
    assert (about.dataset.hosted.rows, about.links[LINK]) == (350, URL + about.dataset.hosted.index_name)
    assert draft.notes["to host"].endswith(f"upload the files in p.training to {URL}")
    assert "parent folder of p.training, because it has the hidden test set" in draft.notes["to host"]
    rows = download(tmp_path)
    assert list_rows(rows[rows.training]) == list_rows(TRAIN)
    assert list_rows(rows[rows.validation]) == list_rows(VALIDATION)


def test_rows_are_indexed_and_scored_across_files(tmp_path):
    host(
        tmp_path,
        **{part: rows | {"w": 1 + rows["label"]} for part, rows in (("data", TRAIN), ("test", TEST))},
        weight="w",
    )
    assert len(ModuleRows(tmp_path / "p").training) == 440  # the owner has the files beside the folder
    rows = download(tmp_path)
    everything, numbers = rows[:], torch.tensor([449, 0, 250, -2, 100, 99, 250])
    assert torch.equal(rows[numbers]["x"], everything["x"][numbers])
    with pytest.raises(IndexError):
        rows[450]
    losses = nn.functional.cross_entropy(Classifier()(everything["x"]), everything["label"], reduction="none")
    expected = ((losses * everything["w"]).sum() / everything["w"].sum()).item()
    score = rows.score(lambda batch: Classifier()(batch["x"]), torch.arange(450))
    assert rows.measure.to_value(score) == pytest.approx(expected, abs=1e-5)

    first, second, *_ = sorted((tmp_path / "p" / "training").glob("*.safetensors"))
    shutil.copy(tmp_path / "p" / "initial.safetensors", first)
    with pytest.raises(Invalid, match="other columns"):
        ModuleRows(tmp_path / "p")
    second.unlink()
    warnings = []
    with print_warnings(warnings.append):
        assert len(ModuleRows(tmp_path / "p").training) == 90
    assert "350 more training rows" in warnings[0]


def test_repeats_and_groups_are_found_among_hosted_rows(tmp_path):
    test = concatenate_rows([TEST, select_rows(TRAIN, slice(200))]) | {"site": np.arange(700) + 300}
    validation = select_rows(TRAIN, slice(-40, None))
    train = TRAIN | {"site": np.arange(450) % 300}
    with pytest.raises(Invalid, match="1 groups have both training and test rows"):
        host(tmp_path, data=change_hosted_row(train, "site", 300), test=test, group="site")
    draft = host(tmp_path, data=train, test=test, validation=validation, group="site")
    assert [warning.split(",")[0] for warning in draft.warnings] == [
        "40 validation rows repeat training rows",
        "200 of the 700 test rows are left out as duplicates: 200 repeat training rows.",
    ]
    assert list_rows(load(draft.test_set)) == list_rows(TEST)


def test_hidden_targets_in_hosted_windows_are_refused(tmp_path):
    series = np.random.default_rng(0).normal(size=3_000).astype(np.float32)
    windows = np.lib.stride_tricks.sliding_window_view(series, 12)
    train, test = ({"x": part[:, :8], "y": part[:, 8:]} for part in (windows[::2], windows[1:1_100:2]))
    with pytest.raises(Invalid, match="The training rows overlap the hidden ones, and give away about 100%"):
        host(tmp_path, data=train, test=test, module=nn.Linear(8, 4), metric="rmse")


def test_hosted_labels_are_prepared_like_the_published_ones(tmp_path):
    train, test = (rows | {"label": np.eye(3)[rows["label"]]} for rows in (TRAIN, TEST))
    draft = host(tmp_path, data=change_hosted_row(train, "label", np.nan), test=test)
    assert draft.notes["without label (hosted)"] == "1 left out"
    assert list_rows(download(tmp_path)[:]) == list_rows(select_rows(TRAIN, np.arange(450) != HOSTED))


def to_tokens(rows):
    return rows | {"x": rows["label"] + 3 * np.arange(len(rows["label"]))}


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"data": change_hosted_row(TRAIN, "label", 3)}, "'label' has the value 3"),
        ({"data": change_hosted_row(TRAIN, "x", np.nan)}, "NaN"),
        ({"test": concatenate_rows([select_rows(TEST, slice(499)), select_rows(TRAIN, [HOSTED])])}, "but has 499"),
        (
            {
                "data": change_hosted_row(to_tokens(TRAIN), "x", 1_500),
                "test": to_tokens(TEST),
                "module": nn.Embedding(1_500, 3),
                "invited": True,
                "prize": None,
            },
            "index out of range",
        ),
        ({"hosted_at": "https://name:secret@files.example/rows"}, "public URL of a folder"),
        ({"hosted_at": "https://files.example/rows?download=1"}, "public URL of a folder"),
        ({"hosted_at": "rows"}, "public URL of a folder"),
    ],
)
def test_refusal_leaves_no_file(tmp_path, changes, message):
    with pytest.raises(Invalid, match=message):
        host(tmp_path / "new", **changes)
    assert list(tmp_path.iterdir()) == []


async def test_cancelled_creation_stops_at_the_next_file_and_leaves_none(tmp_path):
    steps = []

    def cancel_while_writing(step):
        steps.append(step)
        if "100 of 350" in step:
            task.cancel()

    options = Options(deadline=4_000_000_000, metric="log-loss", has_module=True, progress=cancel_while_writing)
    own = ModuleOptions(module=Classifier(), test=TEST, hosted_at=URL)
    task = asyncio.create_task(write_module_competition(tmp_path / "p", TRAIN, own, options, None))
    await asyncio.wait([task])
    assert (task.cancelled(), "100 of 350" in steps[-1], list(tmp_path.iterdir())) == (True, True, [])


def test_repeated_creation_keeps_its_files_and_never_replaces_other_rows(tmp_path):
    host(tmp_path)
    files = sorted((tmp_path / "p.training").iterdir())
    shutil.rmtree(tmp_path / "p")
    with pytest.raises(Invalid, match="other training rows have this name"):
        host(tmp_path, data=change_hosted_row(TRAIN, "x", 0.5))
    host(tmp_path, prize="2 ETH")
    assert sorted((tmp_path / "p.training").iterdir()) == files


def test_rows_that_fit_are_all_published(tmp_path):
    draft = host(tmp_path, data=select_rows(TRAIN, slice(100)))
    assert np.array_equal(load(draft.artefacts.data)["x"], TRAIN["x"][:100])
    assert (draft.artefacts.spec.metadata.dataset.hosted, draft.notes["to host"][:7]) == (None, "nothing")
    assert not (tmp_path / "p.training").exists()
