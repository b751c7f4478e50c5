"""Models that were chosen after the engine was tuned, with random weights. Do not tune on them."""

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module
from typing import Any, Final

from torch import nn

from tests.kit.torch_models.families import PHOTO, Apply
from tests.kit.torch_models.packages import COLUMNS, build_timm

ELECTRA: Final = "ELECTRA-small"


def build_mlp_plr() -> nn.Module:
    embeddings = import_module("rtdl_num_embeddings").PeriodicEmbeddings(COLUMNS, 24, lite=False)
    mlp = import_module("rtdl_revisiting_models").MLP(d_in=24 * COLUMNS, d_out=1, n_blocks=2, d_block=384, dropout=0.1)
    return nn.Sequential(embeddings, nn.Flatten(), mlp)


def build_patch_tst() -> nn.Module:
    library = import_module("transformers")
    config = library.PatchTSTConfig(num_input_channels=7, context_length=96, patch_length=16, patch_stride=8)
    return Apply(lambda x, model: model(x).prediction_outputs.flatten(1), library.PatchTSTForPrediction(config))


def build_electra() -> nn.Module:
    library = import_module("transformers")
    return Apply(lambda x, model: model(x).logits, library.ElectraForSequenceClassification(library.ElectraConfig()))


# Each model, with the shape of the samples that are timed together.
HELD_OUT: Final[Mapping[str, tuple[Callable[[], Any], tuple[int, ...]]]] = {
    "MLP-PLR": (build_mlp_plr, (1024, COLUMNS)),
    "PatchTST": (build_patch_tst, (32, 96, 7)),
    ELECTRA: (build_electra, (4, 64)),
    "DenseNet-121": (partial(build_timm, "densenet121"), (1, *PHOTO)),
    "Swin-tiny": (partial(build_timm, "swin_tiny_patch4_window7_224"), (1, *PHOTO)),
}
