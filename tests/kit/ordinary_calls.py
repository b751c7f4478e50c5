"""Ordinary calls of the public API and the command line, with the parts of their results that scripts rely on.

This file also runs against the last release, so it may use only what that release has. A call returns facts as JSON
values. Facts include no sentences, which may be reworded, and nothing that depends on a secret, the clock or the CPU.
"""

import io
import json
import sys
import tomllib
import traceback
import warnings
from collections.abc import Callable
from contextlib import chdir, redirect_stdout
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any
from zlib import crc32

import numpy as np
import onnxruntime
import pandas as pd
import torch
from safetensors.numpy import load, save_file
from sklearn.tree import DecisionTreeRegressor
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import zarathustra
from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.cli.main import main
from zarathustra.formats.versions import find_opt_in_format
from zarathustra.sdk.network.config import Network

FOLDER = Path("project")
PRIZE = {"prize": "1 ETH", "deadline": "30d"}
SHOWN_ROWS = 3
# The lists in the file of a network that the last release deployed.
ENGINES = ("float32", "exact")
FORMATS = ("float32", *(f"evaluator/{n}" for n in range(2, 13)), *(f"architecture/{n}" for n in range(2, 6)))
MONEY = ("prize", "pool", "max_reward", "guaranteed", "margin", "reward_rule", "invited_entries")
MODEL_FILE = """
import torch

class Line(torch.nn.Linear):
    def __init__(self):
        super().__init__(3, 1)
        torch.nn.init.constant_(self.weight, 0.5)
        torch.nn.init.zeros_(self.bias)
"""
GENERATE = """
def generate(rng, n):
    x = rng.choice([-1.0, 1.0], size=(n, 1)).repeat(3, axis=1)  # every row has the same error
    return x, x.sum(axis=1, keepdims=True)
"""
EVALUATE = """
def evaluate(model, rng):
    x = rng.choice([-1.0, 1.0], size=(32, 1)).repeat(3, axis=1)
    return abs(model(x)[:, 0] - x.sum(axis=1))
"""

Facts = dict[str, Any]
CALLS: dict[str, Callable[[], Facts]] = {}


def call(function: Callable[[], Facts]) -> Callable[[], Facts]:
    CALLS[function.__name__] = function
    return function


# ---- Competitions on tables and texts


@call
def table_of_prices():
    return create_on_table(target="price", drop=["grade", "sold"], **PRIZE) | export_onnx()


@call
def table_with_two_classes():
    return create_on_table(target="sold", drop=["price", "grade"], metric="auc", **PRIZE)


@call
def table_without_a_prize_on_a_network():
    return create_on_table(target="grade", drop=["price", "sold"], deadline="30d", network=describe_network())


@call
def table_with_groups_on_a_network():
    network = describe_network()
    return create_on_table(target="grade", drop=["price", "sold"], group="shop", metric="f1", network=network, **PRIZE)


@call
def table_for_a_class():
    return create_on_table(target="price", drop=["grade", "sold"], time_column="day", invited=True, deadline="30d")


@call
def table_with_the_owners_model():
    table = build_table()[["size", "age", "price"]]
    table["zarathustra_split"] = np.repeat(["train", "leaderboard", "test"], [1_000, 200, 800])
    public = table[:1_000]
    model = DecisionTreeRegressor(max_depth=6, random_state=0).fit(public[["size", "age"]], public["price"])
    draft = zarathustra.create_competition(FOLDER, table, target="price", model=model, **PRIZE)
    return describe_competition(draft) | predict(table[:SHOWN_ROWS])


@call
def table_for_prediction_files():
    draft = zarathustra.create_competition(FOLDER, build_table(), target="price", predictions=True, **PRIZE)
    return describe_competition(draft)


@call
def table_with_a_kept_leak():
    return create_on_table(target="grade", drop=["sold"], keep=["price"], **PRIZE)


@call
def table_that_is_too_small():
    return describe_competition(zarathustra.create_competition(FOLDER, build_table()[:40], target="price", **PRIZE))


# ---- Competitions on a module


@call
def module_with_class_names():
    facts = create_on_module(Linear(3, 3), (3,), lambda x: x.argmax(1), metric="accuracy", classes=["a", "b", "c"])
    return facts | export_onnx() | read_rows()


@call
def module_with_id2label():
    module = Linear(2, 2)
    module.config = SimpleNamespace(id2label={0: "ham", 1: "spam"})
    return create_on_module(module, (2,), lambda x: x.argmax(1), metric="log-loss")


@call
def module_with_id2label_and_numbered_classes():
    module = Linear(2, 2)
    module.config = SimpleNamespace(id2label={0: "ham", 1: "spam"})
    return create_on_module(module, (2,), lambda x: x.argmax(1), metric="f1", classes=["0", "1"])


@call
def module_for_a_regression_on_a_network():
    return create_on_module(Linear(3, 1), (3,), lambda x: x[:, 0], metric="rmse", network=describe_network())


@call
def module_with_tags_on_a_network():
    return create_on_module(Linear(4, 4), (4,), lambda x: 1 * (x > 0), metric="auc", network=describe_network())


@call
def module_with_a_small_mask():
    return create_on_module(Threshold(), (8, 8), lambda x: 1 * (x > 1), metric="f1") | export_onnx()


@call
def module_with_the_dice_of_a_mask():
    return create_on_module(Threshold(), (8, 8), lambda x: 1 * (x > 1), metric="binary-f1", network=describe_network())


@call
def module_with_listed_labels():
    return create_on_module(Linear(3, 3), (3,), lambda x: x.argmax(1), metric="f1", labels=[1, 2])


@call
def module_with_ignored_tokens():
    def label(x):
        return np.where(x[..., 0] > 1.5, 255, x.argmax(2))

    return create_on_module(Linear(3, 3), (5, 3), label, metric="miou", ignore_index=255) | read_rows()


@call
def module_without_a_hidden_class_on_a_network():
    network = describe_network()
    return create_on_module(Linear(3, 3), (5, 3), lambda x: x[..., :2].argmax(2), metric="miou", network=network)


@call
def module_with_the_owners_loss():
    def loss(outputs, targets):
        return (outputs - targets).abs().mean(1)

    train, test = (build_rows(count, (3,), lambda x: x) for count in (200, 900))
    draft = zarathustra.create_module_competition(
        FOLDER, train, test=test, module=Linear(3, 3), loss=loss, best=0, **PRIZE
    )
    return describe_competition(draft)


@call
def module_with_groups_that_differ_in_case():
    train, test = (build_rows(count, (3,), lambda x: x[:, 0]) for count in (200, 900))
    test["site"] = [f"{'sS'[row % 2]}{row // 10}" for row in range(900)]
    draft = zarathustra.create_module_competition(
        FOLDER, train, test=test, module=Linear(3, 1), metric="mae", group="site", **PRIZE
    )
    return describe_competition(draft)


@call
def module_on_windows_from_data_loaders():
    series = torch.tensor(np.random.default_rng(0).normal(size=1_200).cumsum() / 10).float()
    train, test = (
        DataLoader(TensorDataset(part.unfold(0, 8, 1)[:-1], part[8:]), batch_size=64)
        for part in (series[:200], series[200:])
    )
    draft = zarathustra.create_module_competition(FOLDER, train, test=test, module=Linear(8, 1), metric="rmse", **PRIZE)
    return describe_competition(draft)


@call
def module_with_shuffled_rows_for_a_class():
    options = {"metric": "mse", "ordered": False, "invited": True, "prize": None}
    return create_on_module(Linear(3, 1), (3,), lambda x: x[:, 0], **options)


# ---- Continuous projects


@call
def continuous_with_a_metric():
    return create_continuous(GENERATE, metric="mse", goal=0.1) | export_onnx()


@call
def continuous_with_a_call_on_a_network():
    network = describe_network()
    return create_continuous(EVALUATE, goal=0.1, best=0, call=lambda model, x: 2 * model(x), network=network)


@call
def continuous_with_the_owners_package():
    Path("truth.py").write_text("def total(x):\n    return x.sum(axis=1)\n")
    source = "from truth import total\n" + EVALUATE.replace("x.sum(axis=1)", "total(x)")
    return create_continuous(source, goal=0.1, best=0, packages=["truth"])


@call
def continuous_without_a_goal():
    return create_continuous(EVALUATE)


# ---- The command line


@call
def command_for_an_example():
    return {"init": run_json("project init project"), **describe_folder()}


@call
def command_for_a_table():
    build_table().drop(columns=["price", "sold"]).to_csv("rows.csv", index=False)
    build_table()[:SHOWN_ROWS].to_csv("new.csv", index=False)
    options = "--data rows.csv --target grade --holdout 0.3 --deadline 30d --prize 1ETH --baseline linear"
    facts = {"init": run_json(f"project init project {options}"), "check": run_json("project check project")}
    predicted = pd.read_csv(io.StringIO(run_command("project predict project new.csv")))
    run_command("project export project model.onnx")
    onnx = describe_onnx(Path("model.onnx").read_bytes())
    return facts | {"predict": predicted.to_dict("list"), "onnx": onnx, **describe_folder()}


@call
def command_for_a_competition_on_a_module():
    Path("model.py").write_text(MODEL_FILE)
    for name, count in {"train": 200, "test": 900}.items():
        save_file(build_rows(count, (3,), lambda x: x.sum(1)), f"{name}.safetensors")
    options = "--module model.py:Line --data train.safetensors --test test.safetensors --metric rmse --deadline 30d"
    return {"init": run_json(f"project init project {options}"), "check": run_json("project check project")}


@call
def command_for_a_continuous_project():
    Path("model.py").write_text(MODEL_FILE)
    Path("test.py").write_text(EVALUATE)
    options = "--module model.py:Line --evaluator test.py --goal 0.1 --best 0"
    return {"init": run_json(f"project init project {options}"), **describe_folder()}  # its `check` is too slow here


# ---- Inputs


class Linear(nn.Linear):
    """A layer whose weights do not come from torch's generator, which may change with its version."""

    def __init__(self, inputs, outputs):
        super().__init__(inputs, outputs)
        self.weight.data = 0.7 * torch.eye(outputs, inputs) + 0.05
        self.bias.data = 0.1 * torch.arange(outputs)


class Threshold(nn.Module):
    def __init__(self):
        super().__init__()
        self.scale, self.shift = nn.Parameter(torch.tensor([2.0])), nn.Parameter(torch.tensor([-1.5]))

    def forward(self, x):
        return x * self.scale + self.shift


def build_table() -> pd.DataFrame:
    random, rows = np.random.default_rng(0), 2_000
    size, age, colour = random.normal(size=rows).round(3), random.integers(40, size=rows), random.integers(3, size=rows)
    price = (100 + 20 * size - age + 5 * colour + 10 * random.normal(size=rows)).round(2)
    columns = {
        "size": size,
        "age": age,
        "colour": np.array(["red", "green", "blue"])[colour],
        "shop": random.integers(200, size=rows),
        "day": np.arange(rows) // 10,
        "price": price,
        "grade": np.array(["low", "middle", "high"])[np.digitize(price, [75, 95])],
        "sold": np.where(price > 100, "no", "yes"),
    }
    return pd.DataFrame(columns)


def build_rows(count, shape, label) -> dict[str, Any]:
    """Return random inputs, and the labels that a function computes from a noisy copy of them."""
    random = np.random.default_rng(count)
    x = random.normal(size=(count, *shape))
    return {"x": x.astype(np.float32), "y": np.ascontiguousarray(label(x + 0.7 * random.normal(size=x.shape)))}


def describe_network() -> Any:
    """Return a network that the last release deployed. Its chain is offline."""

    def open_reader(_network):
        raise zarathustra.Retry(zarathustra.Reason.UNAVAILABLE, "there is no chain")

    settings = Network((), "", DEPLOYMENT, engines=ENGINES, formats=FORMATS)
    return SimpleNamespace(settings=settings, open_reader=open_reader)


# ---- Calls, and the facts about their results


def create_on_table(**options) -> Facts:
    draft = zarathustra.create_competition(FOLDER, build_table(), baseline="linear", **options)
    return describe_competition(draft) | predict(build_table()[:SHOWN_ROWS])


def create_on_module(module, shape, label, **options) -> Facts:
    train, test = build_rows(200, shape, label), build_rows(900, shape, label)
    draft = zarathustra.create_module_competition(FOLDER, train, test=test, module=module, **PRIZE | options)
    return describe_competition(draft) | predict({"x": train["x"][:SHOWN_ROWS]})


def create_continuous(source: str, **options) -> Facts:
    Path("test.py").write_text(source)
    draft = zarathustra.create_continuous(FOLDER, Linear(3, 1), None, "test.py", **options)
    outputs = zarathustra.load_module(FOLDER)(torch.ones(1, 3)).tolist()
    scores = {"torch": draft.torch_score, "operators": draft.operator_score}
    return {"scores": scores, "load_module": outputs, **describe_folder()}


def describe_competition(draft) -> Facts:
    hidden = load(draft.test_set)
    estimates = [
        one for one in draft.estimates if one.model != "boosted trees"
    ]  # those depend on scikit-learn's version
    return {
        "scores": {estimate.model: draft.measure.to_value(estimate.score) for estimate in estimates},
        "hidden": {name: f"{values.dtype}{list(values.shape)}" for name, values in hidden.items()},
        "split": crc32(b"".join(np.float32(values).round(1).tobytes() for _, values in sorted(hidden.items()))),
        "has_leaderboard": bool(draft.leaderboard_labels),
        **describe_folder(),
    }


def describe_folder() -> Facts:
    documents = {path.stem: json.loads(path.read_bytes()) for path in FOLDER.glob("*.json")}
    terms = tomllib.loads((FOLDER / "terms.toml").read_text())
    formats = {name: document["format"] for name, document in documents.items() if "format" in document}
    if (FOLDER / "evaluator.py").exists():
        formats["evaluator"] = find_opt_in_format((FOLDER / "evaluator.py").read_bytes())
    return {
        "files": {path.as_posix(): True for path in Path().rglob("*") if path.is_file() and path.suffix != ".pyc"},
        "formats": formats,
        "terms": {name: value for name, value in terms.items() if name in MONEY},
    }


def predict(rows) -> Facts:
    found = zarathustra.load_predictor(FOLDER).predict(rows)
    facts = {
        "shape": list(found.values.shape),
        "first values": found.values.ravel()[:6].tolist(),
        "probabilities": {name: values[0].item() for name, values in found.probabilities.items()},
    }
    return {"predict": facts}


def export_onnx() -> Facts:
    return {"onnx": describe_onnx(zarathustra.load_predictor(FOLDER).to_onnx())}


def describe_onnx(content: bytes) -> Facts:
    """Return a model's inputs, and its outputs for a row of ones."""
    session = onnxruntime.InferenceSession(content)
    types = {"tensor(float)": np.float32, "tensor(double)": np.float64, "tensor(int64)": np.int64}
    inputs = {
        item.name: np.full([1, *item.shape[1:]], "1").astype(types.get(item.type, object))
        for item in session.get_inputs()
    }
    outputs = zip(session.get_outputs(), session.run(None, inputs), strict=True)
    return {
        "inputs": {item.name: f"{item.type}{item.shape[1:]}" for item in session.get_inputs()},
        "outputs": {item.name: {"shape": list(y.shape), "first values": y.ravel()[:3].tolist()} for item, y in outputs},
    }


def read_rows() -> Facts:
    rows, module = zarathustra.ModuleRows(FOLDER), zarathustra.load_module(FOLDER)
    facts = {
        "batch": {name: f"{values.dtype}{list(values.shape)}" for name, values in rows[rows.training[:2]].items()},
        "classes": list(rows.classes),
        "score": rows.score(lambda batch: module(*(batch[name] for name in rows.inputs)), rows.validation) / 1e6,
    }
    return {"ModuleRows": facts}


def run_command(line: str) -> str:
    """Run a command in this process, and return what it prints."""
    with redirect_stdout(io.TextIOWrapper(output := io.BytesIO(), write_through=True)) as stream:
        try:
            main(line.split())
        except SystemExit as end:
            if end.code:
                raise RuntimeError(f"`{line}` exits with {end.code}") from end
        stream.flush()
        return output.getvalue().decode()


def run_json(line: str) -> Any:
    """Return the fields that a command prints with `--json`, each with the type of its value."""

    def describe_types(value):
        return (
            {key: describe_types(item) for key, item in value.items()}
            if isinstance(value, dict)
            else type(value).__name__
        )

    return describe_types(json.loads(run_command(f"{line} --json")))


def make_call(name: str) -> Facts:
    """Make a call in an empty folder. A refusal or a crash is a fact too."""
    with TemporaryDirectory() as folder, chdir(folder), warnings.catch_warnings(action="ignore"):
        try:
            return CALLS[name]()
        except zarathustra.Invalid as error:
            sys.stderr.write(f"{name} is refused: {error}\n")
            return {"refused": error.reason.name}
        except Exception as error:  # noqa: BLE001  (the other calls still run)
            traceback.print_exc()
            return {"crashed": repr(error)}


if __name__ == "__main__":
    torch.set_num_threads(1)
    Path(sys.argv[1]).write_text(json.dumps({name: make_call(name) for name in CALLS}))
