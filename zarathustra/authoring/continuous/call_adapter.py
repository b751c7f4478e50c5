"""The code that lets an evaluator call the operators' model as it calls the owner's torch module.

`signature` copies everything below the imports into a function of the published evaluator, where only `_np` is
defined. So annotations are strings.
"""

from typing import Any

import numpy as _np


class _Fields(dict["Any", "Any"]):
    """A result that allows `result.logits` and `result[0]` as well as `result["logits"]`, as in transformers."""

    def __getattr__(self, name: str) -> "Any":
        if name not in self:
            raise AttributeError(f"the model's result has no {name}, only {list(self)}")
        return self[name]

    def __missing__(self, key: "Any") -> "Any":
        if not isinstance(key, int):
            raise KeyError(key)
        return list(self.values())[key]


def _name_outputs(fields: "Any") -> "Any":
    from collections import namedtuple

    return namedtuple("Outputs", fields)


def _to_batches(given: "Any", layouts: "Any") -> "Any":
    """Return the shape of a call's samples, and a real array with a row per sample for each input. None is zeros."""
    samples, batches = None, []
    for path, axis, shape, is_complex in layouts:
        x = given
        for key in path:
            x = x.get(key) if isinstance(x, dict) else x and x[key]
        x = _np.zeros(shape) if x is None else _np.moveaxis(x, axis, 0) if axis else _np.asarray(x)
        samples = x.shape[: x.ndim - len(shape)] if samples is None else samples
        if x.shape not in (shape, samples + shape):
            raise ValueError(f"an input has the shape {x.shape}, but each sample needs {shape}: pad to one size")
        x = _np.broadcast_to(x, samples + shape).reshape(-1, *shape)
        batches.append(_np.stack([x.real, x.imag], -1) if is_complex else x)
    return samples, batches


def _wrap_model(model: "Any", names: "Any", layouts: "Any", build_result: "Any") -> "Any":
    """Return the operators' model as a function with the arguments and results of the torch module."""

    def call(*args: "Any", **kwargs: "Any") -> "Any":
        samples, batches = _to_batches(dict(zip(names, args, strict=False)) | kwargs, layouts)
        returned = model(*batches)
        outputs = returned if isinstance(returned, tuple) else [returned]
        return build_result([output.reshape(samples + output.shape[1:]) for output in outputs], samples)

    return call
