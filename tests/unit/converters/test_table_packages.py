"""Tests that the default models of tabm, pytorch-tabnet and rtdl_revisiting_models enter a project as they are."""

from dataclasses import replace
from typing import Any

import numpy as np
import pytest
import torch
from scipy.special import softmax

from tests.kit.onnx_models import predict
from zarathustra.authoring.templates.ceilings import describe_open_architecture
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import Output, parse_open_architecture
from zarathustra.formats.preprocessing import RawColumn, RawPreprocessing, Target

pytestmark = pytest.mark.usefixtures("model_packages")

CITIES, CLASSES = 200, ("low", "middle", "high")
COLUMNS = (RawColumn("age"), RawColumn("city", tuple(f"city {n}" for n in range(CITIES))), RawColumn("income"))
ROWS = np.random.default_rng(0).standard_normal((256, 3), np.float32)
ROWS[:, 1] = np.arange(len(ROWS)) % CITIES
NUMBERS, CODES = torch.tensor(ROWS[:, [0, 2]]), torch.tensor(ROWS[:, [1]]).long()


def enter(model: Any, classes: tuple[str, ...] = ()) -> Any:
    """Return the values or probabilities that operators compute, under the default ceilings for 20 columns."""
    inputs, outputs = [Input("x", (20,), False)], [Output("y", (len(classes) or 1,))]
    project = parse_open_architecture(describe_open_architecture(inputs, outputs))
    project = replace(project, inputs=(Input("x", (3,), False),))
    content = import_model(model, project, rows=ROWS, preprocessing=RawPreprocessing(COLUMNS, Target("y", classes)))
    found = predict(content, project, ROWS)
    return softmax(found, axis=1) if classes else found


def test_tabm_regressor_predicts_the_mean_of_its_members() -> None:
    from tabm import TabM

    model = TabM.make(n_num_features=3, d_out=1).eval()

    np.testing.assert_allclose(enter(model), model(torch.tensor(ROWS)).mean(1).detach(), atol=1e-4)


def test_tabm_classifier_gets_its_categories_and_averages_probabilities() -> None:
    from tabm import TabM

    model = TabM.make(n_num_features=2, cat_cardinalities=[CITIES], d_out=3).eval()
    for parameter in model.parameters():  # as in training: the members disagree, and no scale stays 1
        parameter.data += 0.1 * torch.randn_like(parameter)

    np.testing.assert_allclose(enter(model, CLASSES), model(NUMBERS, CODES).softmax(2).mean(1).detach(), atol=1e-4)


def test_ft_transformer_gets_its_categories() -> None:
    from rtdl_revisiting_models import FTTransformer

    model = FTTransformer(n_cont_features=2, cat_cardinalities=[CITIES], d_out=1, **FTTransformer.get_default_kwargs())

    np.testing.assert_allclose(enter(model), model.eval()(NUMBERS, CODES).detach(), atol=1e-4)


@pytest.mark.filterwarnings("ignore:No early stopping")
def test_tabnet_classifier_with_embeddings_keeps_its_class_names() -> None:
    from pytorch_tabnet.tab_model import TabNetClassifier

    model = TabNetClassifier(cat_idxs=[1], cat_dims=[CITIES], verbose=0)
    model.fit(ROWS, np.resize(CLASSES, len(ROWS)), max_epochs=1, batch_size=128, compute_importance=False)

    np.testing.assert_allclose(enter(model, CLASSES), model.predict_proba(ROWS)[:, [1, 2, 0]], atol=1e-4)


def test_model_that_is_not_fitted_or_has_other_columns_is_rejected() -> None:
    from pytorch_tabnet.tab_model import TabNetRegressor
    from tabm import TabM

    with pytest.raises(Invalid, match="TabNetRegressor is not fitted"):
        enter(TabNetRegressor(verbose=0))
    with pytest.raises(Invalid, match="TabM takes 2 categorical columns, but the project has 1"):
        enter(TabM.make(n_num_features=1, cat_cardinalities=[3, 4], d_out=1))
