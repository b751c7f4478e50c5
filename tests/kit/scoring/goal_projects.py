"""A tiny `evaluator/7` project that needs no torch. Its model is y = weight · x, and the right weight is 1."""

import json

import numpy as np
from safetensors.numpy import save

from tests.kit.scoring.artefacts import square_request
from zarathustra.formats.versions import GOAL_DECLARATION
from zarathustra.store.unixfs import compute_cid

BASE = save({"y.weight": np.int32([[1]])})
ARCHITECTURE = json.dumps(
    {
        "format": "architecture/4",
        "engine": "float32",
        "takes": [{"shape": [], "dtype": "float32"}],
        "returns": [{"shape": [], "dtype": "float32"}],
        "inputs": [{"id": "x", "shape": [1]}],
        "nodes": [
            {"id": "y", "op": "Linear", "in": ["x"], "args": {"in_features": 1, "out_features": 1, "bias": False}}
        ],
        "outputs": ["y"],
        "weights": [{"names": ["weight"], "shape": []}],
        "fixed": [],
        "base": {"cid": compute_cid(BASE)},
    }
).encode()


def goal_evaluator(body="loss = (model(x) - x) ** 2", settings=""):
    """Return an evaluator whose `body` computes `loss` from eight random inputs `x`."""
    lines = ["x = rng.uniform(1, 2, 8)", *body.split("\n"), "return -np.arcsinh(100 * np.mean(loss))"]
    function = "\n    ".join(["def evaluate(model, rng):", *lines])
    return f"{GOAL_DECLARATION}\nimport numpy as np\nSAMPLES = 8\nCALLS = 40\n{settings}\n{function}\n".encode()


def goal_weights(weight):
    return save({"weight": np.float32([weight])})


def goal_request(evaluator=None, champion=0.5, challenger=0.75, **changes):
    models = {"champion": goal_weights(champion), "challenger": goal_weights(challenger)}
    files = {"architecture": ARCHITECTURE, "base": BASE, "evaluator": evaluator or goal_evaluator()}
    return square_request(**files | models | {"k": 1} | changes)


def build_overrun(excess, when="x[0] > 1.85", **changes):
    """Return a task in which a model with a weight above 1, by default the champion, causes `excess` in some rounds."""
    body = f"y = model(x)\nif y[0] > x[0] and {when}: {excess}\nloss = (y - x) ** 2"
    return goal_request(goal_evaluator(body), **{"champion": 2} | changes)
