"""Every kind of competition is written in one format, whatever its network lists."""

import asyncio
import json

import numpy as np
import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.authoring.competitions.creation import build_competition
from zarathustra.authoring.competitions.network_defaults import adapt_options
from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.drafting.options import Options
from zarathustra.sdk.network.config import Network

pytest_plugins = ["tests.kit.short_boosting"]
pytestmark = pytest.mark.usefixtures("short_boosting")

RANDOM = np.random.default_rng(0)
NUMBERS = RANDOM.normal(size=400)
TABLE = {"x": NUMBERS, "y": 2 * NUMBERS + RANDOM.normal(size=400)}
IMAGES = {"x": RANDOM.integers(0, 255, (400, 8, 8), np.uint8), "y": 1 * (NUMBERS > 0)}
SENTENCES = {"x": np.array([f"the answer to question {n} is about {x:.0f}" for n, x in enumerate(NUMBERS)], object)}


def refuse_connection(_network):
    raise Retry(Reason.UNAVAILABLE, "there is no chain")


def test_options_take_nothing_from_the_formats_and_engines_of_a_network():
    options = Options(deadline=1, target="y", is_invited=True)
    network = Network((), "", DEPLOYMENT, engines=("exact",), formats=())
    assert asyncio.run(adapt_options(options, network, refuse_connection)) == options


@pytest.mark.parametrize(
    ("data", "options", "architecture"),
    [
        (TABLE, {"baseline": "linear"}, "architecture/3"),
        (TABLE, {"baseline": "linear", "is_fixed": True}, "architecture/1"),
        (IMAGES, {"baseline": "linear"}, "architecture/3"),
        (SENTENCES | {"y": IMAGES["y"]}, {"baseline": "linear"}, "architecture/3"),
        (TABLE, {"is_predictions": True}, "architecture/2"),
    ],
)
def test_competition_is_an_evaluator_11_on_float32(data, options, architecture):
    files = build_competition(data, Options(deadline=1, target="y", is_invited=True, **options)).artefacts
    written = json.loads(files.architecture)
    assert (written["format"], written["engine"]) == (architecture, "float32")
    assert json.loads(files.evaluator)["format"] == "evaluator/11"
