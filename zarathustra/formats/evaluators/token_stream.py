"""Text data sets: one stream of tokens, split into rows whose labels are the next tokens.

    "data": {"cid": "bafk…", "rows": 4096, "stream": true}
    "inputs": {"text": {"generator": "data"}}
    "target": "next"

The file has one tensor with rows × input length tokens, plus one final token. Rows do not overlap, so no token is
predicted twice. An optional second tensor, `tokenizer`, holds the bytes of the `tokenizer.json` that produced the
tokens, so that people can decode the text. Evaluations ignore it.
"""

from collections.abc import Mapping
from math import prod
from typing import Any

from numpy.typing import NDArray

from zarathustra.formats.tensor_file import Dtypes, Shape, find_shapes, read_tensors

TOKENIZER = "tokenizer"
NEXT = "next"  # name of a stream's label: each token's successor


def read_stream(raw: bytes, shapes: Mapping[str, Shape], dtypes: Dtypes) -> dict[str, NDArray[Any]]:
    """Split a token stream into input rows and next-token labels, as views of `raw`.

    Raises Invalid(BAD_HEADER) for a malformed file, and Invalid(BAD_SHAPE) for unexpected tensors.
    """
    ((name, shape),) = shapes.items()
    beside = {one: size for one, size in find_shapes(raw).items() if one == TOKENIZER != name}
    tokens = read_tensors(raw, {name: (prod(shape) + 1,), **beside}, dtypes)[name]
    return {name: tokens[:-1].reshape(shape), NEXT: tokens[1:].reshape(shape)}
