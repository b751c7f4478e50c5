"""Recognizes models of Stable-Baselines3, and the files of their projects, without importing that library or torch."""

from typing import Final

NORMALIZER: Final = "vec_normalize"  # the layer of a policy's state dict that holds the statistics of VecNormalize
SOURCE_HEADER: Final = "# The project's model is from Stable-Baselines3"  # starts its model.py


def is_sb3_model(model: object) -> bool:
    """Return whether this is one of the library's algorithms, such as PPO."""
    return hasattr(type(model), "get_vec_normalize_env")
