"""Writes the published `evaluator.py`: the owner's code, followed by a short wrapper with the operators' settings."""

import ast
import json
import re
from collections.abc import Mapping, Set
from dataclasses import asdict, dataclass
from symtable import symtable
from typing import Final

from zarathustra.formats.score_scale import ScoreScale
from zarathustra.formats.versions import DECLARATION, GOAL_DECLARATION, PACKAGES_DECLARATION
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.store.unixfs import compute_cid

RESERVED: Final = re.compile(r"\b(SAMPLES|CALLS|LOSS_RANGE|DIFFERENCE_RANGE|LEVEL|TRAINING_LOSS|HANDLES_NON_FINITE)\b")
FUTURE: Final = re.compile(r"(?m)^from __future__ import [\w, ]+(?:#.*)?\r?\n")
WRAPPER: Final = '''


# --- Added by zarathustra.create_continuous. Operators read these settings, and call the last function. ---
import numpy as _np{scipy}

ZARATHUSTRA_SCORE = {scale}
{settings}
{adapter}{restorer}

def _scaled_losses(model, rng{data}):
    """Return each sample's distance from the best value, times the scale."""
    result = own_evaluate({model}, rng{own_data})
    values = _np.array(result[ZARATHUSTRA_SCORE["name"]] if isinstance(result, dict) else result, float, ndmin=1)
    values = values.reshape(len(values), -1).mean(axis=1){clip}
    return (values - ZARATHUSTRA_SCORE["best"]) * ZARATHUSTRA_SCORE["scale"]


def evaluate(model, rng{data}):
    return -_np.arcsinh(_scaled_losses(model, rng{data}).mean())
'''
RESTORE_TYPES: Final = '''
_TYPES_TO_RESTORE = {types!r}


def _restore_types(data):
    """Give the arrays the types that the data file lacks. This happens once in each round."""
    while _TYPES_TO_RESTORE:
        name, dtype = _TYPES_TO_RESTORE.popitem()
        data[name] = data[name].astype(dtype)
    return data
'''
RESTORE_FOR_TRAINING: Final = """

def generate(*arguments, _generate=generate, **keywords):
    if _TYPES_TO_RESTORE:  # a training script calls this without `evaluate`
        _restore_types(arguments[2])
    return _generate(*arguments, **keywords)
"""


@dataclass(frozen=True)
class Wrapper:
    """The contents of the wrapper. `highest_loss` is the owner's own LOSS_RANGE, in the owner's unit.

    `packed_data` is the data file of an evaluator with packages. `imports_scipy` makes operators load SciPy for them.
    """

    scale: ScoreScale
    settings: Mapping[str, float | str]
    highest_loss: float | None = None
    adapter: str = ""
    packed_data: bytes = b""
    imports_scipy: bool = False


def write_evaluator(evaluator: OwnFile, wrapper: Wrapper) -> bytes:
    """Return the file to publish. Its first line declares the format, so the owner's lines move down by one."""
    # The wrapper defines some names again, and the owner's code must keep its own values.
    own = _rename_globals(evaluator) if wrapper.packed_data else _rename_everywhere(evaluator)
    own = re.sub(r"(?m)^def +evaluate\b", "def own_evaluate", own)
    settings, data = dict(wrapper.settings), ", data" if evaluator.data else ""
    if data_file := wrapper.packed_data or evaluator.data:
        settings["DATA"] = compute_cid(data_file)
    scale = {name: value for name, value in asdict(wrapper.scale).items() if value is not None}
    added = WRAPPER.format(
        scale=json.dumps(scale, ensure_ascii=False),
        settings="\n".join(
            f"{name} = {json.dumps(value) if isinstance(value, str) else value}" for name, value in settings.items()
        ),
        scipy="\nimport scipy as _scipy" if wrapper.imports_scipy else "",
        adapter=wrapper.adapter,
        model="_adapt(model)" if wrapper.adapter else "model",
        clip="" if wrapper.highest_loss is None else f".clip(max={wrapper.highest_loss!r})",
        data=data,
        restorer=_write_restorer(evaluator),
        own_data=", _restore_types(data)" if evaluator.restored_types else data,
    )
    source = own.replace(DECLARATION, "").replace(GOAL_DECLARATION, "").rstrip() + added
    declaration = PACKAGES_DECLARATION if wrapper.packed_data else GOAL_DECLARATION
    # Imports from `__future__` must come first, and take their line with them.
    return "".join([*FUTURE.findall(source), f"{declaration}\n", FUTURE.sub("", source)]).encode()


def _rename_everywhere(evaluator: OwnFile) -> str:
    source = RESERVED.sub(r"OWN_\1", evaluator.source)
    return re.sub(r"""(?<!["'])\bDATA\b""", "OWN_DATA", source) if evaluator.data else source


def _rename_globals(evaluator: OwnFile) -> str:
    """Rename only the file's own global variables, because a packed module keeps its names, as in `lab.SAMPLES`."""
    symbols = symtable(evaluator.source, evaluator.path.name, "exec").get_symbols()
    bound = {symbol.get_name() for symbol in symbols if symbol.is_assigned() or symbol.is_imported()}
    renamed = {name for name in bound if RESERVED.fullmatch(name) or name == "DATA"}
    edits = [edit for node in ast.walk(evaluator.tree) for edit in _list_renamings(node, renamed)]
    lines = evaluator.source.encode().splitlines(keepends=True)  # a node's column counts bytes
    for number, column, inserted in sorted(edits, reverse=True):
        line = lines[number - 1]
        lines[number - 1] = line[:column] + inserted.encode() + line[column:]
    return b"".join(lines).decode()


def _list_renamings(node: ast.AST, renamed: Set[str]) -> list[tuple[int, int, str]]:
    """Return the line, the column and the text of each insertion that renames a variable in this node."""
    match node:
        case ast.Name(id=name) | ast.arg(arg=name) if name in renamed:
            return [(node.lineno, node.col_offset, "OWN_")]
        case ast.alias(name=name, asname=None, end_col_offset=int(end)) if name in renamed:
            return [(node.lineno, end, f" as OWN_{name}")]
        case ast.alias(asname=str(name), end_col_offset=int(end)) if name in renamed:
            return [(node.lineno, end - len(name), "OWN_")]
        case ast.Global(names=names, end_lineno=int(line), end_col_offset=int(end)):
            return [(line, end, f", OWN_{name}") for name in names if name in renamed]
    return []


def _write_restorer(evaluator: OwnFile) -> str:
    if not evaluator.restored_types:
        return ""
    restorer = RESTORE_TYPES.format(types=dict(evaluator.restored_types))
    return restorer + RESTORE_FOR_TRAINING if evaluator.find_function("generate") else restorer
