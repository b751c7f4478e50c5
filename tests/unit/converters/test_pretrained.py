"""Tests that transformers, timm and torchvision models fit the default ceilings, and keep their predictions."""

from pathlib import Path
from typing import Any

import numpy as np
import pytest
import torch

from tests.kit.media import build_reviews
from tests.kit.onnx_models import predict
from zarathustra.authoring.templates.ceilings import describe_pretrained_architecture
from zarathustra.converters import import_model
from zarathustra.core.errors import Invalid
from zarathustra.datasets.tokens import read_tokenizer
from zarathustra.formats.nodes import Input
from zarathustra.formats.open_architecture import OpenArchitecture, Output, parse_open_architecture
from zarathustra.formats.preprocessing import ImagePreprocessing, SentencePreprocessing, Target, apply_preprocessing
from zarathustra.kinds.sentences.fitting import fit_sentences
from zarathustra.kinds.sentences.script import ENCODER

pytestmark = pytest.mark.usefixtures("hub")

TEXTS, TARGET = build_reviews(12).review.to_numpy(object), Target("label", ("bad", "good"))
SMALL = {"hidden_size": 32, "num_hidden_layers": 1, "num_attention_heads": 2, "initializer_range": 0.5}


def build_project(item: Input) -> OpenArchitecture:
    return parse_open_architecture(describe_pretrained_architecture(item, [Output("y", (2,))]))


def fit(texts: Any, tokenizer: str = ENCODER) -> SentencePreprocessing:
    return fit_sentences("review", texts, TARGET, read_tokenizer(Path(tokenizer)), {})


def enter(model: Any, sentences: SentencePreprocessing, texts: Any) -> Any:
    """Return the logits that operators compute."""
    project = build_project(Input("x", (sentences.length,), True, sentences.vocabulary))
    tokens = apply_preprocessing(sentences, {"review": texts})
    return predict(import_model(model, project, rows=tokens, preprocessing=sentences), project, tokens)


def predict_unpadded(model: Any, texts: Any) -> Any:
    from transformers import AutoTokenizer

    tokenizer = AutoTokenizer.from_pretrained(ENCODER)
    inputs = (tokenizer(text, truncation=True, max_length=128, return_tensors="pt")["input_ids"] for text in texts)
    return torch.cat([model(ids).logits for ids in inputs]).detach().numpy()


@pytest.mark.parametrize("repeats", [1, 20], ids=["16 tokens", "128 tokens"])
def test_minilm_keeps_its_predictions_and_the_names_of_its_labels(repeats: int) -> None:
    from transformers import AutoModelForSequenceClassification

    model = AutoModelForSequenceClassification.from_pretrained(ENCODER, id2label={0: "GOOD", 1: "BAD"}).eval()
    texts = np.array([" ".join([text] * repeats) for text in TEXTS], object)

    np.testing.assert_allclose(enter(model, fit(texts), texts), predict_unpadded(model, texts)[:, ::-1], atol=1e-4)


@pytest.mark.parametrize("family", ["distilbert", "roberta", "electra", "albert", "modernbert"])
def test_other_encoders_ignore_the_padding(family: str) -> None:
    from transformers import AutoConfig, AutoModelForSequenceClassification

    config = AutoConfig.for_model(family, vocab_size=30_522, pad_token_id=0, intermediate_size=32, **SMALL)
    model = AutoModelForSequenceClassification.from_config(config).eval()

    np.testing.assert_allclose(enter(model, fit(TEXTS), TEXTS), predict_unpadded(model, TEXTS), atol=2e-3)


def test_model_with_another_tokenizer_or_without_a_head_is_rejected() -> None:
    from transformers import AutoModel, AutoModelForSequenceClassification

    with pytest.raises(Invalid, match="embeddings for 30,522 tokens, but the project's tokenizer has 50,257"):
        enter(AutoModelForSequenceClassification.from_pretrained(ENCODER), fit(TEXTS, "distilbert/distilgpt2"), TEXTS)
    with pytest.raises(Invalid, match="BertModel has no head"):
        enter(AutoModel.from_pretrained(ENCODER), fit(TEXTS), TEXTS)


@pytest.mark.parametrize(
    ("name", "side"),
    [
        ("resnet18", 32),
        ("resnet18", 128),
        ("mobilenet_v2", 64),
        ("mobilenet_v3_large", 128),
        ("vit_tiny_patch16_224", 32),
        ("vit_tiny_patch16_224", 128),
    ],
)
def test_vision_model_gets_its_normalization(name: str, side: int) -> None:
    import timm
    from torchvision import models, transforms

    if name.startswith("vit"):
        model, normalize = timm.create_model(name, img_size=side, num_classes=2), transforms.Normalize(0.5, 0.5)
    else:
        model = models.get_model(name, num_classes=2)
        normalize = transforms.Normalize((0.485, 0.456, 0.406), (0.229, 0.224, 0.225))
    pixels = np.random.default_rng(0).integers(256, size=(8, 3, side, side), dtype=np.uint8)
    torch.optim.swa_utils.update_bn([normalize(torch.tensor(pixels) / 255)], model)  # or the outputs would be constant
    images = ImagePreprocessing("x", (3, side, side), 0, 255, False, TARGET, True)
    project = build_project(Input("x", images.shape, False))

    found = predict(import_model(model, project, rows=pixels, preprocessing=images), project, pixels)

    np.testing.assert_allclose(found, model.eval()(normalize(torch.tensor(pixels) / 255)).detach(), atol=2e-3)
