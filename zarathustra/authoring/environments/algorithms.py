"""The owner's Stable-Baselines3 model: checks it against the environment, describes it, and loads a saved one."""

import inspect
import json
from collections.abc import Mapping
from copy import deepcopy
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any, Final
from zipfile import ZipFile

import numpy as np

from zarathustra.authoring.continuous.model_source import find_source
from zarathustra.authoring.environments.factory import build_environment
from zarathustra.authoring.environments.masks import has_masks
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.policies import can_sample, uses_masks
from zarathustra.converters.modules.vec_envs import find_vec_normalize
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.sb3 import SOURCE_HEADER

# A saved model does not name its algorithm, but has its hyperparameters. The first match counts.
ALGORITHMS: Final = {
    "clip_range": "PPO",
    "gae_lambda": "A2C",
    "exploration_fraction": "DQN",
    "target_entropy": "SAC",
    "policy_delay": "TD3",
}
# These have the hyperparameters of PPO, so the modules of their policies tell them apart.
CONTRIB_ALGORITHMS: Final = {
    "sb3_contrib.common.maskable.": "MaskablePPO",
    "sb3_contrib.common.recurrent.": "RecurrentPPO",
}
# The replay buffer serves only training. That of HER cannot even be built without an environment.
NO_REPLAY_BUFFER: Final[dict[str, Any]] = {"buffer_size": 1, "replay_buffer_class": None, "replay_buffer_kwargs": {}}


def validate_model(model: Any, env: Any, *, sample: bool) -> None:
    """Raise Invalid unless a model was built for an environment's spaces, and can choose its actions as asked."""
    if model.action_space != env.action_space:
        why = f"the model's actions are {model.action_space}, but those of `env` are {env.action_space}"
        raise Invalid(Reason.BAD_SHAPE, f"{why}. Pass a function that builds the environment with all its wrappers")
    if np.any(getattr(env.action_space, "start", 0)):
        raise Invalid(
            Reason.BAD_SHAPE, "Stable-Baselines3 needs discrete actions that start at 0: wrap the environment"
        )
    if not _has_same_shapes(model.observation_space, env.observation_space):
        raise Invalid(
            Reason.BAD_SHAPE,
            f"the model observes {model.observation_space}, but `env` gives {env.observation_space}. Pass a function "
            "that builds the environment with all its wrappers, and with FrameStackObservation for VecFrameStack",
        )
    if uses_masks(model.policy) and not has_masks(env):
        why = f"a {type(model).__name__} model needs action masks, but `env` has no method `action_masks()`"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}. Pass a function that builds the environment with its ActionMasker")
    if sample and not can_sample(model.policy):
        why = f"this {type(model).__name__} model has no distribution from which each action is drawn independently"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}, so leave out `sample`")


def _has_same_shapes(seen: Any, given: Any) -> bool:
    if hasattr(seen, "keys") and hasattr(given, "keys"):
        return set(seen.keys()) == set(given.keys()) and all(_has_same_shapes(seen[key], given[key]) for key in seen)
    if not (hasattr(seen, "low") and hasattr(given, "low")):
        return bool(seen == given)
    channels_first = (*given.shape[2:], *given.shape[:2])
    return seen.shape == given.shape or (len(seen.shape) == 3 and seen.shape == channels_first)


def describe_model(model: Any, call: object) -> str:
    """Return the project's `model.py`: how to construct the model, and the source of the owner's own layers."""
    env = "make_vec_env(make_env)"
    if vec_normalize := find_vec_normalize(model):
        keys = f", norm_obs_keys={vec_normalize.norm_obs_keys!r}" if vec_normalize.norm_obs_keys else ""
        env = f"VecNormalize({env}{keys})"
    aliases = {kind: repr(name) for name, kind in reversed(model.policy_aliases.items())}
    arguments = [aliases.get(model.policy_class, model.policy_class.__name__), env]
    if model.use_sde:
        arguments.append("use_sde=True")
    # The algorithms add these themselves, and they do not shape the network.
    settings = {
        key: value for key, value in model.policy_kwargs.items() if not key.startswith(("optimizer", "use_sde"))
    }
    if settings:
        arguments.append(f"policy_kwargs={_write_setting(settings)}")
    version = import_module("stable_baselines3").__version__
    if type(model).__module__.startswith("sb3_contrib."):
        version += " and sb3-contrib"
    return (
        f"{SOURCE_HEADER} {version}. With make_env from evaluator.py, it is:\n"
        f"# {type(model).__name__}({', '.join(arguments)})\n\n{find_source(model.policy, call)}"
    )


def _write_setting(value: Any) -> str:
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{key!r}: {_write_setting(item)}" for key, item in value.items()) + "}"
    if inspect.isclass(value) or inspect.isfunction(value):
        return f"torch.nn.{value.__name__}" if value.__module__.startswith("torch.nn.") else value.__name__
    return " ".join(repr(value).split())


def load_saved_model(path: Path, statistics: Path | None, env: Any) -> Any:
    """Load the owner's own files of `model.save` and `VecNormalize.save`. Both are pickles, which can run code."""
    try:
        with ZipFile(path) as archive:
            name = _name_algorithm(json.loads(archive.read("data")))
        library = import_module("sb3_contrib" if name in CONTRIB_ALGORITHMS.values() else "stable_baselines3")
        vec_env = import_module("stable_baselines3.common.vec_env")
        build = partial(build_environment, env)
        venv = statistics and vec_env.VecNormalize.load(statistics, vec_env.DummyVecEnv([build]))
        return getattr(library, name).load(path, venv, device="cpu", custom_objects=deepcopy(NO_REPLAY_BUFFER))
    except Exception as error:  # unpickling may raise anything
        why = f"{path.name} cannot be loaded as a model of Stable-Baselines3: {summarize(error)}"
        raise Invalid(Reason.BAD_ARGUMENT, why) from error


def _name_algorithm(saved: Mapping[str, Any]) -> str:
    """Return the algorithm of a saved model's attributes, in which each pickled class also names its module."""
    modules = [str(value.get("__module__")) for value in saved.values() if isinstance(value, dict)]
    for prefix, algorithm in CONTRIB_ALGORITHMS.items():
        if any(module.startswith(prefix) for module in modules):
            return algorithm
    name = next((name for key, name in ALGORITHMS.items() if key in saved), None)
    if name is None or any(module.startswith("sb3_contrib.") for module in modules):
        known = [*ALGORITHMS.values(), *CONTRIB_ALGORITHMS.values()]
        raise ValueError(f"it is none of {', '.join(known)}; load it in Python instead")
    return name
