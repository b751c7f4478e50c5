"""Tests that a competition's hidden rows are recognized among the public rows of another one, and new rows are not."""

from dataclasses import replace

import numpy as np
import pandas as pd
import pytest
from safetensors.numpy import load

from tests.kit.media import build_reviews
from tests.kit.prediction_files import DEADLINE
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.drafting.options import Options
from zarathustra.drafting.row_identity import measure_known_share
from zarathustra.formats.archives import build_archive
from zarathustra.kinds.labelled_rows import decode_rows, decode_training_rows, list_labels, name_target

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

MODELS = Options(deadline=DEADLINE, target="y", baseline="linear", is_invited=True)
KINDS = {
    "models": MODELS,
    "fixed": replace(MODELS, is_fixed=True),
    "predictions": replace(MODELS, baseline="best", is_predictions=True),
}


def make_table(seed=0):
    random = np.random.default_rng(seed)
    a, b, noise = random.normal(size=(3, 600)).round(3)
    rooms, town = random.integers(1, 6, 600), random.choice(["Ulm", "Bonn", "Jena"], 600)
    return pd.DataFrame({"a": a, "b": b, "rooms": rooms, "town": town, "y": a + noise})


def measure(earlier, later):
    old, new = earlier.artefacts, later.artefacts
    known = decode_training_rows(old.spec, load(old.data), old.attachments)
    rows = decode_rows(new.spec, load(later.test_set), new.attachments)
    return measure_known_share(rows, known, target=name_target(new.spec), labels=list_labels(new.spec))


@pytest.mark.parametrize(("old", "new"), [("models", "predictions"), ("fixed", "models"), ("predictions", "fixed")])
def test_rows_are_recognized_in_another_kind_of_competition(old, new):
    first = build_competition(make_table(), KINDS[old])
    assert measure(first, build_competition(make_table()[1:], KINDS[new])) > 0.4
    assert measure(first, build_competition(make_table(seed=1), KINDS[new])) == measure(first, first) == 0


def test_rows_that_an_earlier_release_published_with_apostrophes_are_decoded_without():
    published = build_competition(make_table(), KINDS["predictions"]).artefacts
    files = {"data.zip": build_archive([("train.csv", b"id,town,y\n1,'@Ulm,0.5\n2,Bonn,1.5\n")])}
    assert decode_training_rows(published.spec, {}, files)["town"].tolist() == ["@Ulm", "Bonn"]


def test_rows_are_recognized_after_corrections():
    table = make_table()
    first = build_competition(table, MODELS)
    for corrected in (
        table.assign(y=table.y + 5),
        table.assign(a=table.a * 2.54, rooms=table.rooms + 1),
        table.rename(columns={"a": "area"}).assign(town=table.town.replace("Bonn", "Aalen")),
        table.drop(columns="b").assign(c=table.a**2, d=table.a**3),
        table.rename(columns={"y": "town", "town": "y"}),  # the new target was an input
    ):
        assert measure(first, build_competition(corrected, MODELS)) > 0.4, list(corrected)
    new_target = table.assign(z=table.b + make_table(seed=1).y)
    assert measure(first, build_competition(new_target, replace(MODELS, target="z"))) == 0


@pytest.mark.parametrize("kind", ["sentences", "images"])
def test_sentences_and_images_are_recognized(kind):
    if kind == "sentences":
        reviews = pd.DataFrame(build_reviews(400)).drop_duplicates("review")
        rows = {"review": reviews.review.to_numpy(), "y": reviews.label.to_numpy()}
    else:
        rows = {"image": np.random.default_rng(0).integers(0, 255, (400, 8, 8), np.uint8), "y": np.arange(400) % 2}
    first, second = (build_competition({name: one[start:] for name, one in rows.items()}, MODELS) for start in (0, 1))
    assert measure(first, second) > 0.4
    assert measure(first, first) == 0
