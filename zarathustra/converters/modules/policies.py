"""A Stable-Baselines3 model as a torch module that takes an environment's raw observations.

The library is no dependency of ours, so its classes are recognized by their attributes.
"""

import copy
import inspect
from collections.abc import Collection, Mapping
from typing import Any, Final

import torch
from torch import Tensor, nn

from zarathustra.converters.modules.vec_envs import (
    check_wrappers,
    find_vec_normalize,
    list_statistics,
    validate_statistics,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.files.sb3 import NORMALIZER

STATISTICS: Final = ("mean", "var", "count")
OWN_EVALUATOR: Final = "Write your own evaluate(model, rng), and pass it with a torch module and `packages=[]`"
RECURRENT: Final = f"the policy is recurrent, but `env` carries no state from one step to the next. {OWN_EVALUATOR}"
MASKED: Final = f"the policy needs action masks, which `env` does not pass. {OWN_EVALUATOR}"


class Normalizer(nn.Module):
    """A copy of VecNormalize's treatment of observations. Its buffers are weights, so each submission has its own."""

    clip: Tensor
    epsilon: Tensor

    def __init__(self, vec_normalize: Any) -> None:
        super().__init__()
        values = {"clip": vec_normalize.clip_obs, "epsilon": vec_normalize.epsilon}
        for key, running in list_statistics(vec_normalize).items():
            values |= {_name_buffer(name, key): getattr(running, name) for name in STATISTICS}
        for name, value in values.items():
            self.register_buffer(name, torch.tensor(value, dtype=torch.float32))

    def forward(self, observations: Tensor, key: str) -> Tensor:
        if not hasattr(self, _name_buffer("mean", key)):  # `norm_obs_keys` has left it out
            return observations
        mean, variance = (self.get_buffer(_name_buffer(name, key)) for name in ("mean", "var"))
        normalized = (observations.float() - mean) / (variance + self.epsilon).sqrt()
        return normalized.maximum(-self.clip).minimum(self.clip)

    def write_to(self, vec_normalize: Any) -> None:
        vec_normalize.clip_obs, vec_normalize.epsilon = self.clip.item(), self.epsilon.item()
        for key, running in list_statistics(vec_normalize).items():
            mean, variance, count = (self.get_buffer(_name_buffer(name, key)).double() for name in STATISTICS)
            running.mean, running.var, running.count = mean.numpy(), variance.numpy(), count.item()


class Policy(nn.Module):
    """Computes a model's continuous actions as `predict` does, or a score for each of its discrete actions.

    It shares the tensors of `model.policy` under the same names, including those that only training needs, such as a
    critic's. It copies the statistics of VecNormalize, so build a new one whenever the model may have changed.
    """

    def __init__(self, model: Any) -> None:
        super().__init__()
        _require_stateless(model.policy)
        inner = copy.copy(model.policy)
        inner.optimizer = None  # a conversion copies the module dozens of times
        inner._modules = dict(inner._modules)
        # As a registered layer, the policy would add a prefix to every name in the state dict.
        vars(self).update(inner=inner, _modules=inner._modules, _parameters=inner._parameters, _buffers=inner._buffers)
        if vec_normalize := find_vec_normalize(model):
            self.add_module(NORMALIZER, Normalizer(vec_normalize))

    def forward(self, observations: Tensor | Mapping[str, Tensor], noise: Tensor | None = None) -> Tensor:
        """With standard normal `noise`, continuous actions are sampled. Without it, they are the likeliest."""
        policy: Any = self.inner
        spaces, actions = policy.observation_space, policy.action_space
        if isinstance(observations, Mapping):
            inputs: Any = {key: self._prepare(observations[key], space, key) for key, space in spaces.items()}
        else:
            inputs = self._prepare(observations, spaces, "")
        if not hasattr(actions, "low"):
            return _score_actions(policy, inputs)
        chosen: Tensor = (
            policy._predict(inputs, deterministic=True) if noise is None else _sample(policy, inputs, noise)
        )
        chosen = chosen.reshape(-1, *actions.shape)
        low, high = (torch.tensor(bound, dtype=chosen.dtype) for bound in (actions.low, actions.high))
        return low + 0.5 * (chosen + 1) * (high - low) if policy.squash_output else chosen.maximum(low).minimum(high)

    def _prepare(self, observations: Tensor, space: Any, key: str) -> Tensor:
        if len(space.shape) == 3 and observations.shape[1:] != space.shape:  # as VecTransposeImage does
            observations = observations.permute(0, 3, 1, 2)
        normalizer = self._modules.get(NORMALIZER)
        return observations if normalizer is None else normalizer(observations, key)

    def require_same_normalization(self, weights: Collection[str]) -> None:
        """Raise Invalid unless a project with these weights normalizes the same observations as this policy."""
        wanted, own = (
            {name for name in names if name.startswith(f"{NORMALIZER}.")} for names in (weights, self.state_dict())
        )
        if wanted == own:
            return
        if not own:
            why = (
                "this project's policy normalizes its observations, but the model has no VecNormalize for their "
                "statistics. Build or load the model with `VecNormalize(venv)`"
            )
        elif not wanted:
            why = (
                "this project's policy takes raw observations, so the statistics of the model's VecNormalize would be "
                "lost. Train without it, or with `norm_obs=False`"
            )
        else:
            why = "the model's VecNormalize has other `norm_obs_keys` than this project's, which model.py lists"
        raise Invalid(Reason.BAD_SHAPE, why)

    def write_statistics(self, model: Any) -> None:
        """Complete the loading of weights into this policy, by updating the model from which it was built."""
        if isinstance(normalizer := self._modules.get(NORMALIZER), Normalizer):
            normalizer.write_to(find_vec_normalize(model))
        model._last_obs = model._last_original_obs = None  # they belong to the old statistics; `learn` then resets
        model.ep_info_buffer = None  # the returns of the old weights


def read_trained_policy(model: Any) -> tuple[Policy, list[str]]:
    """Return the policy of a model whose weights will be scored, and warnings. Raises Invalid if they would mislead."""
    policy, warnings = Policy(model), check_wrappers(model)
    validate_statistics(model)
    return policy, warnings


def can_sample(policy: Any) -> bool:
    """Return whether a library's policy draws each action independently from a distribution."""
    actor = getattr(policy, "actor", policy)
    has_distribution = hasattr(actor, "get_distribution") or hasattr(actor, "get_action_dist_params")
    return has_distribution and not getattr(actor, "use_sde", False)


def _require_stateless(policy: Any) -> None:
    if hasattr(policy, "lstm_actor"):
        raise Invalid(Reason.BAD_ARGUMENT, RECURRENT)
    if "action_masks" in inspect.signature(policy.predict).parameters:
        raise Invalid(Reason.BAD_ARGUMENT, MASKED)


def _score_actions(policy: Any, inputs: Any) -> Tensor:
    """Return Q-values or logits. Any other kind of policy returns its best action."""
    if hasattr(policy, "q_net"):
        scores: Tensor = policy.q_net(inputs)
    elif hasattr(policy, "get_distribution"):
        found = policy.get_distribution(inputs).distribution
        scores = torch.cat([part.logits for part in found], 1) if isinstance(found, list) else found.logits
    else:
        scores = policy._predict(inputs, deterministic=True)
    return scores


def _sample(policy: Any, inputs: Any, noise: Tensor) -> Tensor:
    if hasattr(policy, "get_distribution"):
        normal = policy.get_distribution(inputs).distribution
        return torch.addcmul(normal.loc, normal.scale, noise.flatten(1))
    mean, log_std, _ = policy.actor.get_action_dist_params(inputs)
    return torch.tanh(mean + log_std.exp() * noise.flatten(1))


def _name_buffer(statistic: str, key: str) -> str:
    return f"{statistic}_{key}" if key else statistic
