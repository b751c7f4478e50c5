"""Write `prices.json`: graphs that cover every op, with their cost estimates on the float32 engine.

    python -m tests.golden.make_prices

Champions tend to use their project's full work limit, so a changed cost would make operators on different releases
disagree on whether a model is valid. This script therefore keeps all existing graphs and only adds graphs for new ops.
"""

import json
from pathlib import Path
from random import Random
from typing import Any

from tests.kit.graphs.extremes import build_extremes
from tests.kit.graphs.hostile import OPS, Model, build_model
from tests.kit.graphs.search import draw_case
from zarathustra.formats.nodes import Input

GOLDEN_FILE = Path(__file__).parent / "prices.json"


def main() -> None:
    extremes = [describe(model) for model in build_extremes() if len(model.nodes) <= 3]
    cases = json.loads(GOLDEN_FILE.read_text()) if GOLDEN_FILE.exists() else extremes
    for op in OPS:
        if not any(case["op"] == op for case in cases):
            models = [draw_case(Random(f"{op}{seed}"), op, budget=3e8).model for seed in range(40)]
            short = [model for model in models if len(model.nodes) <= 3 and model.nodes[-1]["op"] == op]
            cases += [describe(model) | {"op": op} for model in short[:3]]
    lines = (json.dumps(case | {"price": compute_price(case)}, separators=(",", ":")) for case in cases)
    GOLDEN_FILE.write_text("[\n" + ",\n".join(lines) + "\n]\n")


def describe(model: Model) -> dict[str, Any]:
    inputs = [[item.id, item.shape, item.is_integer, item.num_values] for item in model.project.inputs]
    outputs = dict(zip(model.project.outputs, model.project.output_shapes, strict=True))
    return {"op": None, "inputs": inputs, "nodes": model.nodes, "outputs": outputs}


def compute_price(case: dict[str, Any]) -> list[int]:
    """Return a graph's work per sample and per batch, its batch size, and its live and resident element counts."""
    inputs = [Input(name, tuple(shape), *more) for name, shape, *more in case["inputs"]]
    graph = build_model(inputs, case["nodes"], {name: tuple(shape) for name, shape in case["outputs"].items()}).graph
    resident = sum(node.resident for node in graph.nodes)
    return [graph.work, graph.batch_work, graph.batch_size, graph.live_elements, resident]


if __name__ == "__main__":
    main()
