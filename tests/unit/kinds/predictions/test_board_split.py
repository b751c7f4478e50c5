"""Tests of keeping a prediction competition's leaderboard apart from its test set."""

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import load

from tests.kit.prediction_files import build, get_template, write_data
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule
from zarathustra.kinds.predictions import competition as prediction_files
from zarathustra.relaying.public_split import build_public_split
from zarathustra.sdk.evaluation.holdout import score_as_operators

RANDOM = np.random.default_rng(0)
SHOPS = RANDOM.integers(0, 60, 2_400)
ROWS = pd.DataFrame({"id": range(2_400), "shop": SHOPS, "y": RANDOM.normal(RANDOM.normal(size=60)[SHOPS])})
ROWS["day"] = pd.Timestamp("2024-01-01") + pd.to_timedelta(SHOPS, "D")
ROWS["second"] = ROWS["day"] + pd.to_timedelta(RANDOM.integers(0, 86_400, 2_400), "s")
ROWS["noise"], ROWS["chain"], ROWS["country"] = RANDOM.integers(0, 900, 2_400), SHOPS % 3, "NZ"
ROWS["size"] = RANDOM.normal(ROWS["y"]).round(1)


def host(folder, public, secret=(), **options):
    ROWS[["id", *public]][::-1].to_csv(write_data(folder) / "test.csv", index=False)
    return build(folder, ROWS[["id", "y", *secret]], prize="2 ETH", **options)


def split(draft):
    """Return the rows of the leaderboard and of the test set."""
    ids = np.array(get_template(draft).ids, int)
    return [ROWS.loc[ids[load(one)["x"].ravel()]] for one in (draft.artefacts.leaderboard, draft.test_set)]


@pytest.mark.parametrize(("public", "secret"), [(["shop"], []), (["size"], ["shop"])])
async def test_no_group_is_in_both_sets(tmp_path, public, secret):
    draft = host(tmp_path, public, secret, group="Shop")
    (board, hidden), files = split(draft), draft.artefacts

    assert not set(board["shop"]) & set(hidden["shop"])
    assert len(board) + len(hidden) == 2_400
    labels = build_public_split(files.spec, draft.leaderboard_labels, len(board)).targets
    np.testing.assert_allclose(labels.ravel(), board["y"], atol=1e-6)
    assert (await score_as_operators(files, files.data, []))[0].code.name == "VALID"


def test_leaderboard_gets_the_earliest_days(tmp_path):
    board, hidden = split(host(tmp_path, ["day"], time="day", accepted=frozenset({Rule.LARGE_MARGIN})))
    assert board["day"].max() < hidden["day"].min()
    assert 200 <= len(board) < 280


def test_surplus_of_a_large_group_is_not_scored(tmp_path, monkeypatch):
    monkeypatch.setattr(prediction_files, "MAX_LEADERBOARD_ROWS", 300)
    board, hidden = split(host(tmp_path, ["chain"], group="chain"))
    assert (len(board), board["chain"].nunique(), hidden["chain"].nunique()) == (300, 1, 2)


def test_rows_are_split_by_a_column_that_could_be_probed(tmp_path):
    board, hidden = split(host(tmp_path, ["noise", "size", "shop"]))
    assert not set(board["shop"]) & set(hidden["shop"])
    by_time = host(tmp_path, ["noise", "size", "second"], accepted=frozenset({Rule.LARGE_MARGIN}))
    board, hidden = split(by_time)
    assert by_time.measure.is_rescaled  # the step test would take the rows of a day for independent
    assert board["second"].max() < hidden["second"].min()
    assert "split" not in host(tmp_path, ["noise", "size", "country"]).notes


def test_hosts_own_split_that_could_be_probed_is_refused(tmp_path):
    ROWS[["id", "shop"]].to_csv(write_data(tmp_path) / "test.csv", index=False)
    solution = ROWS[["id", "y"]].assign(Usage=np.where(ROWS["id"] < 300, "Public", "Private"))
    with pytest.raises(Invalid, match=r"by probing the leaderboard.* by shop with `group`"):
        build(tmp_path, solution, prize="2 ETH")
    assert build(tmp_path, solution, prize="2 ETH", kept=["shop"]).measure.test_rows == 2_100


def test_groups_that_the_training_table_has_need_no_split(tmp_path):
    ROWS[["shop", "y"]][:900].to_csv(write_data(tmp_path) / "train.csv", index=False)
    board, hidden = split(host(tmp_path, ["shop"]))
    assert set(board["shop"]) & set(hidden["shop"])


def test_equal_rows_are_not_in_both_sets(tmp_path):
    board, hidden = split(host(tmp_path, ["noise"]))
    assert not set(board["noise"]) & set(hidden["noise"])


@pytest.mark.parametrize(
    ("solution", "options", "why"),
    [
        (ROWS, {"group": "town"}, "no column 'town'"),
        (ROWS, {"group": "country"}, "must stay together"),
        (ROWS, {"time": "country"}, "needs dates or numbers"),
        (ROWS, {"group": "y"}, "named twice"),
        (ROWS.assign(Usage="Public"), {"time": "day"}, "Usage already chooses"),
        (ROWS.assign(shop=ROWS["shop"][1:]), {"group": "shop"}, "empty in 1 row, such as that of the id '0'"),
    ],
)
def test_impossible_split_is_rejected_with_its_cause(tmp_path, solution, options, why):
    with pytest.raises(Invalid, match=why):
        build(tmp_path, solution, target="y", prize="2 ETH", **options)
