import numpy as np
import pytest

from zarathustra.core.errors import Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.evaluators.goals import METRIC_NAMES
from zarathustra.formats.ops.operations import OPERATIONS
from zarathustra.legacy.exact_engine.digest import DIGESTS, FUNCTIONS, name_engine


class OtherNumpy:
    """A NumPy stand-in whose `maximum` is off by one ULP."""

    def __getattr__(self, name: str) -> object:
        return getattr(np, name)

    def maximum(self, x: np.ndarray, y: np.ndarray) -> np.ndarray:
        return np.nextafter(np.maximum(x, y), np.inf)


def test_every_op_function_and_metric_has_its_own_digest() -> None:
    assert list(DIGESTS) == [*OPERATIONS, *FUNCTIONS, "draws", *METRIC_NAMES]
    assert len(set(DIGESTS.values())) == len(DIGESTS)


def test_engine_check_names_the_ops_that_a_library_rounds_differently() -> None:
    with pytest.raises(Retry, match=r"bits: MaxPool2d, LeakyReLU$") as caught:
        name_engine(OtherNumpy())

    assert caught.value.reason is Reason.SANDBOX_UNAVAILABLE
