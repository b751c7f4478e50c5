"""Maps a torch checkpoint to the tensors of an `architecture/1` that describes the same module.

The module calls a tensor `layer1.0.conv.weight`, and the architecture calls it `layer1_0_conv.weight`. Published
architectures that were converted from a module also have transformed tensors. A suffix of the node's id names the
transformation, because contributors have nothing but the architecture.
"""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

import numpy as np
from numpy.typing import NDArray

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.exact.rows import EPSILON
from zarathustra.files.model_copies import find_common_path
from zarathustra.files.model_parts import LOSS
from zarathustra.formats.architecture import Architecture, Node
from zarathustra.formats.parameters import MAX_MAGNITUDE

# Append-only: published architectures have these suffixes.
TRANSPOSED: Final = "__T"  # the layer stores its weight as inputs × outputs
FIRST_ROWS: Final = "__rows"  # the first rows of the layer's weight, as of a position embedding
ATTENTION: Final = "__qkv"  # the layer is the output projection; query, key and value are its nearest neighbours
TRANSPOSED_ATTENTION: Final = "__qkvT"
COMPUTED: Final = "__computed"  # no checkpoint of the original module has these tensors
SUFFIXES: Final = (TRANSPOSED, FIRST_ROWS, ATTENTION, TRANSPOSED_ATTENTION, COMPUTED)

# Name parts that peft adds in a module but leaves out of its files: the adapter's name and its wrappers.
_PEFT: Final = re.compile(r"(?<=lora_[AB])_.+(?=_(?:weight|bias)$)|_modules_to_save_[^_]+|_base_layer")
# State that is saved with a model and does not change its outputs.
_UNUSED: Final = re.compile(r"(^|[._])(loss|criterion|metrics?)[._]|(position_ids|inv_freq|masked_bias|attn\.bias)$")
_MULTIHEAD: Final = {
    "qkv.weight": "in_proj_weight",
    "qkv.bias": "in_proj_bias",
    "projection.weight": "out_proj.weight",
    "projection.bias": "out_proj.bias",
}

Arrays = dict[str, NDArray[Any]]


def restore_parameters(arrays: Mapping[str, NDArray[Any]], architecture: Architecture) -> Arrays | None:
    """Return the trainable tensors under the architecture's names, or None if the checkpoint lacks one.

    Raises Invalid(BAD_SHAPE) if the result would compute something different from the saved model.
    """
    checkpoint = Checkpoint(arrays)
    restored: Arrays = {}
    used: set[str] = set()
    for node in architecture.nodes:
        if node.owner != node.id or not node.cost.tensors or node.id in architecture.frozen:
            continue
        found = _restore_tied(checkpoint, [one for one in architecture.nodes if one.owner == node.id])
        if found is None or not used.isdisjoint(found[1]):
            return None
        restored |= {f"{node.id}.{name}": values for name, values in found[0].items()}
        used |= found[1]
    _reject_unused_tensors(checkpoint, architecture, used)
    return restored


def _restore_tied(checkpoint: "Checkpoint", nodes: list[Node]) -> tuple[Arrays, set[str]] | None:
    """Restore tied weights. A checkpoint may store them under the name of any node that shares them, or of all."""
    found = [one for node in nodes if (one := checkpoint.restore(node.id, node))]
    if not found and nodes[0].id.endswith(COMPUTED):
        message = (
            "the conversion computed this node's tensors, so a checkpoint of the original module does not have them: "
            "train the module that `load_module` builds from the pulled project, and submit that"
        )
        raise Invalid(Reason.BAD_SHAPE, message, node=nodes[0].id)
    if not found:
        return None
    tensors, used = found[0][0], {name for _, names in found for name in names}
    if not all(np.array_equal(tensors[name], others[name], equal_nan=True) for others, _ in found for name in tensors):
        raise Invalid(
            Reason.BAD_SHAPE, "the architecture ties weights that differ in the checkpoint", names=sorted(used)
        )
    return tensors, used


def _reject_unused_tensors(checkpoint: "Checkpoint", architecture: Architecture, used: set[str]) -> None:
    """Raise Invalid(BAD_SHAPE) if the saved model has tensors that the architecture has no place for."""
    frozen = [checkpoint.restore(node.id, node) for node in architecture.nodes if node.owner in architecture.frozen]
    leftovers = checkpoint.arrays.keys() - used - {name for found in frozen if found for name in found[1]}
    if any(name.endswith(COMPUTED) for name in architecture.frozen):  # the base has tensors of unknown origin
        leftovers = {name for name in leftovers if "lora_" in name}
    wrapper = find_common_path(checkpoint.arrays)
    roots = {name.partition(".")[0] for name in used}
    is_wrapped = len(roots) == 1 and not any(node.id.lstrip("_").startswith(min(roots)) for node in architecture.nodes)

    def is_harmless(name: str) -> bool:
        """Return whether a checkpoint tensor that has no place in the architecture can safely be ignored.

        That is so if the tensor is known to be unused, or belongs to a module that only wraps the model.
        """
        if LOSS.search(name.removeprefix(wrapper)):
            return True
        if name.endswith(".weight") and checkpoint.arrays[name].ndim > 1:
            return False
        return _UNUSED.search(name) is not None or (is_wrapped and name.partition(".")[0] not in roots)

    if extra := sorted(name for name in leftovers if not is_harmless(name)):
        message = (
            "the checkpoint has tensors that the architecture lacks; if they do not affect the output, remove them"
        )
        raise Invalid(Reason.BAD_SHAPE, message, names=[name[:100] for name in extra[:4]], count=len(extra))


class Checkpoint:
    """A module's tensors, looked up by the names that they have in a converted architecture."""

    def __init__(self, arrays: Mapping[str, NDArray[Any]]) -> None:
        self.arrays = arrays
        self._keys = {name: _normalize_name(name) for name in arrays}
        self._peft_keys = {name: _PEFT.sub("", key) for name, key in self._keys.items()}

    def restore(self, node_id: str, node: Node) -> tuple[Arrays, set[str]] | None:
        """Look up the checkpoint's tensors for one architecture node, under the id `node_id`.

        Returns the tensors and the checkpoint names that they were read from, or None if any is missing or has another
        shape.
        """
        suffix = next((one for one in SUFFIXES if node_id.endswith(one)), "")
        names = {spec.name: f"{node_id}.{spec.name}" for spec in node.cost.tensors}
        found = self._read_tensors(names)
        if found is None or not all(f"{suffix}." in f"{name}." for name in found[1]):  # not under the node's own name
            found = self._read_transformed(suffix, node_id.removesuffix(suffix), node) if suffix else None
        shapes = {spec.name: spec.shape for spec in node.cost.tensors}
        if found is None or {name: values.shape for name, values in found[0].items()} != shapes:
            return None
        return _limit_variance(found[0]) if "running_var" in shapes else found[0], found[1]

    def _read_transformed(self, suffix: str, layer: str, node: Node) -> tuple[Arrays, set[str]] | None:
        if suffix == ATTENTION:
            multihead = self._read_tensors({ours: f"{layer}.{theirs}" for ours, theirs in _MULTIHEAD.items()})
            return multihead or self._read_attention(layer, is_transposed=False)
        if suffix == TRANSPOSED_ATTENTION:
            return self._read_attention(layer, is_transposed=True)
        found = self._read_tensors({spec.name: f"{layer}.{spec.name}" for spec in node.cost.tensors})
        if suffix == COMPUTED or found is None or np.ndim(found[0].get("weight", 0)) != 2:
            return None
        tensors, used = found
        rows = node.cost.tensors[0].shape[0]
        return tensors | {"weight": tensors["weight"].T if suffix == TRANSPOSED else tensors["weight"][:rows]}, used

    def _read_tensors(self, names: Mapping[str, str]) -> tuple[Arrays, set[str]] | None:
        found = {ours: one for ours, name in names.items() if (one := self._find_tensor_name(name))}
        if len(found) < len(names):
            return None
        return {ours: self.arrays[name] for ours, name in found.items()}, set(found.values())

    def _read_attention(self, layer: str, *, is_transposed: bool) -> tuple[Arrays, set[str]] | None:
        """Join the linear layers around an attention into the tensors of one SelfAttention. A missing bias is zero."""
        projection = self._find_tensor_name(f"{layer}.weight")
        inputs = self._find_attention_inputs(projection) if projection else []
        if projection is None or not inputs:
            return None
        tensors: Arrays = {}
        used: set[str] = set()
        for part, names in (("qkv", inputs), ("projection", [projection])):
            weights = [self.arrays[name].T if is_transposed else self.arrays[name] for name in names]
            biases = [name.removesuffix("weight") + "bias" for name in names]
            if len({weight.shape for weight in weights}) > 1:
                return None
            zeros = np.zeros(len(weights[0]), np.float32)
            tensors[f"{part}.weight"] = np.concatenate(weights)
            tensors[f"{part}.bias"] = np.concatenate([self.arrays.get(name, zeros).ravel() for name in biases])
            used.update(names, self.arrays.keys() & biases)
        return tensors, used

    def _find_attention_inputs(self, projection: str) -> list[str]:
        """Find the query, key and value weights nearest to an output projection: one fused tensor, or three."""
        size, parts = self.arrays[projection].size, projection.split(".")[:-2]
        for depth in range(len(parts), -1, -1):
            scope = "".join(f"{part}." for part in parts[:depth])
            near = [name for name in self.arrays if name.startswith(scope) and name.endswith(".weight")]
            fused = [name for name in near if self.arrays[name].size == 3 * size]
            square = [name for name in near if self.arrays[name].size == size and name != projection]
            separate = [name for letter in "qkv" for name in square if _get_qkv_letter(name) == letter]
            if len(separate) == 3 or len(fused) == 1:
                return separate if len(separate) == 3 else fused
        return []

    def _find_tensor_name(self, name: str) -> str | None:
        key = _normalize_name(name)
        return _find_closest_name(key, self._keys.items()) or _find_closest_name(
            _PEFT.sub("", key), self._peft_keys.items()
        )


def _limit_variance(norm: Arrays) -> Arrays:
    """Return an equivalent BatchNorm whose variance is within the operators' limit, by rescaling its weight."""
    variance = norm["running_var"].astype(np.float64)
    limited = np.where(np.isfinite(variance) & (variance > MAX_MAGNITUDE), MAX_MAGNITUDE - EPSILON, variance)
    with np.errstate(all="ignore"):  # an invalid variance is kept, so that validation can name it
        factor = np.where(limited < variance, np.sqrt((limited + EPSILON) / (variance + EPSILON)), 1)
    return norm | {"running_var": limited.astype(np.float32), "weight": (norm["weight"] * factor).astype(np.float32)}


def _normalize_name(name: str) -> str:
    return "_" + re.sub(r"[^A-Za-z0-9_]", "_", name).lstrip("_")


def _find_closest_name(key: str, keys: Iterable[tuple[str, str]]) -> str | None:
    """Find the checkpoint tensor whose lookup key matches `key` best, and return the tensor's name.

    `keys` holds (name, lookup key) pairs. Two keys match if one ends with the other, and the smallest difference in
    length wins. Returns None if there is no match, or a tie.
    """
    gaps = {name: abs(len(other) - len(key)) for name, other in keys if key.endswith(other) or other.endswith(key)}
    closest = [name for name, gap in gaps.items() if gap == min(gaps.values())]
    return closest[0] if len(closest) == 1 else None


def _get_qkv_letter(name: str) -> str:
    """Return the first letter of an attention projection's name: `q` for `query`, `q_proj`, `wq` or `to_q`."""
    return re.sub(r"^(w_?|to_|linear_)", "", name.split(".")[-2].lower())[:1]
