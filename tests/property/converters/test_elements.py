"""Any chain of views, gathers and concatenations becomes a graph that moves each element to its place."""

import numpy as np
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.converters.graph.builder import declare_input
from zarathustra.converters.graph.running import Runner
from zarathustra.converters.modules.elements import Elements
from zarathustra.formats.nodes import Input


def move(ids, rng):
    axis = rng.integers(ids.ndim)
    size = ids.shape[axis]
    return rng.choice(
        [
            lambda: ids.transpose(rng.permutation(ids.ndim)),
            lambda: ids.reshape(rng.permutation(ids.shape)),
            lambda: ids.reshape(size, -1),
            lambda: ids.take(range(rng.integers(size), size, rng.integers(1, 3)), axis),
            lambda: ids.take(rng.integers(size, size=3), axis),
            lambda: ids.repeat(2, axis),
            lambda: np.roll(ids, rng.integers(size), axis),
            lambda: np.insert(ids, rng.integers(size), 0, axis),
            lambda: np.stack([ids, np.flip(ids)], axis).reshape(-1, *ids.shape[1:]),
            lambda: np.tril(ids),
        ]
    )()


@given(seed=st.integers(0, 2**32), steps=st.integers(1, 5))
def test_graph_collects_the_elements_that_the_ids_name(seed, steps):
    rng = np.random.default_rng(seed)
    shape = tuple(rng.integers(1, 5, rng.integers(2, 6)).tolist())
    values = {name: declare_input(Input(name, shape, is_integer=False)) for name in "ab"}
    elements = Elements([], values["a"])
    inputs = {name: elements.add_value(value).ids for name, value in values.items()}
    ids = np.concatenate(list(inputs.values())[: rng.integers(1, 3)], rng.integers(len(shape)))
    for _ in range(steps):
        ids = move(ids, rng)

    found = Runner({name: one.astype(float) for name, one in inputs.items()}).run(elements.build_value(ids))

    np.testing.assert_array_equal(found.reshape(ids.shape), ids)
