"""The default models of timm, tabm, pytorch-tabnet and rtdl_revisiting_models, with random weights.

`tools.models.install_packages` installs these packages.
"""

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module
from typing import Any, Final

import torch

from tests.kit.torch_models.families import PHOTO

COLUMNS: Final = 20


def build_timm(name: str) -> Any:
    module = import_module("timm").create_model(name, num_classes=100)
    for layer in module.modules():
        if isinstance(layer, torch.nn.BatchNorm2d):  # without a bias, a deep random network amplifies rounding errors
            torch.nn.init.ones_(layer.bias)
    torch.optim.swa_utils.update_bn([torch.randn(2, *PHOTO)], module)  # or the activations would vanish
    return module


def build_tabm() -> Any:
    module = import_module("tabm").TabM.make(n_num_features=COLUMNS, d_out=1)
    for parameter in module.parameters():  # most scales start as 1, and the importer would leave them out
        parameter.data += 0.01 * torch.randn_like(parameter)
    return module


def build_tabnet() -> Any:
    return import_module("pytorch_tabnet.tab_network").TabNet(COLUMNS, 1, group_attention_matrix=torch.eye(COLUMNS))


def build_ft_transformer() -> Any:
    kind = import_module("rtdl_revisiting_models").FTTransformer
    return kind(n_cont_features=COLUMNS, cat_cardinalities=[], d_out=1, **kind.get_default_kwargs())


def build_rtdl_mlp() -> Any:
    return import_module("rtdl_revisiting_models").MLP(d_in=COLUMNS, d_out=1, n_blocks=2, d_block=384, dropout=0.1)


def build_rtdl_resnet() -> Any:
    sizes = {"n_blocks": 2, "d_block": 192, "d_hidden_multiplier": 2.0}
    return import_module("rtdl_revisiting_models").ResNet(d_in=COLUMNS, d_out=1, dropout1=0.15, dropout2=0, **sizes)


# Each model, with the shape of the samples that are timed together.
PACKAGED: Final[Mapping[str, tuple[Callable[[], Any], tuple[int, ...]]]] = {
    "TabM": (build_tabm, (64, COLUMNS)),
    "TabNet": (build_tabnet, (2048, COLUMNS)),
    "FT-Transformer": (build_ft_transformer, (64, COLUMNS)),
    "rtdl-MLP": (build_rtdl_mlp, (2048, COLUMNS)),
    "rtdl-ResNet": (build_rtdl_resnet, (2048, COLUMNS)),
    "ResNet-18": (partial(build_timm, "resnet18"), (2, *PHOTO)),
    "ConvNeXt-tiny": (partial(build_timm, "convnext_tiny"), (1, *PHOTO)),
    "ViT-small": (partial(build_timm, "vit_small_patch16_224"), (1, *PHOTO)),
    "MobileNetV2": (partial(build_timm, "mobilenetv2_100"), (2, *PHOTO)),
    "MobileNetV3": (partial(build_timm, "mobilenetv3_small_100"), (8, *PHOTO)),
    "EfficientNet-B0": (partial(build_timm, "efficientnet_b0"), (2, *PHOTO)),
    "Inception-v3": (partial(build_timm, "inception_v3"), (1, 3, 299, 299)),
}
