"""Tests that the usual families of networks can enter a project with the default ceilings."""

import numpy as np
import pytest
from onnxruntime import InferenceSession

from tests.kit.onnx_models import predict
from tests.kit.sizes import slow_except
from tests.kit.torch_models.exports import export_model
from tests.kit.torch_models.families import FAMILIES

QUICK = ("LSTM-2-layers", "TCN", "WaveNet", "EEGNet", "MoE")


@pytest.mark.parametrize("name", slow_except(FAMILIES, *QUICK))
def test_family_fits_the_default_ceilings_and_predicts_as_onnx_runtime(name: str) -> None:
    model = export_model(name)
    x = model.samples["x"][:2]

    found = predict(model.convert(), model.project, x)

    (wanted,) = InferenceSession(model.file).run(None, {"x": x})
    np.testing.assert_allclose(found, wanted, atol=1e-4 * abs(wanted).max())
