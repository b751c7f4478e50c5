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
    check_statistics,
    check_wrappers,
    find_vec_normalize,
    list_statistics,
)
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, stop_at_error
from zarathustra.core.reasons import Reason
from zarathustra.files.sb3 import NORMALIZER

STATISTICS: Final = ("mean", "var", "count")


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

    MaskablePPO's scores come without its masks, which the caller applies. RecurrentPPO also returns its new state.
    """

    def __init__(self, model: Any) -> None:
        super().__init__()
        inner = copy.copy(model.policy)
        inner.optimizer = None  # a conversion copies the module dozens of times
        inner._modules = dict(inner._modules)
        # As a registered layer, the policy would add a prefix to every name in the state dict.
        vars(self).update(inner=inner, _modules=inner._modules, _parameters=inner._parameters, _buffers=inner._buffers)
        if vec_normalize := find_vec_normalize(model):
            self.add_module(NORMALIZER, Normalizer(vec_normalize))

    @property
    def is_recurrent(self) -> bool:
        return hasattr(self.inner, "lstm_actor")

    @property
    def is_maskable(self) -> bool:
        return uses_masks(self.inner)

    def forward(
        self, observations: Tensor | Mapping[str, Tensor], noise: Tensor | None = None, state: Tensor | None = None
    ) -> Tensor | tuple[Tensor, Tensor]:
        """With standard normal `noise`, continuous actions are sampled. Without it, they are the likeliest.

        A row of `state` has the hidden vectors of the LSTM's layers, and then their cell vectors. None means zeros.
        """
        policy: Any = self.inner
        spaces, is_continuous = policy.observation_space, hasattr(policy.action_space, "low")
        if isinstance(observations, Mapping):
            inputs: Any = {key: self._prepare(observations[key], space, key) for key, space in spaces.items()}
        else:
            inputs = self._prepare(observations, spaces, "")
        if self.is_recurrent:
            distribution, state = _step_lstm(policy, inputs, state)
            if not is_continuous:
                return _read_logits(policy, distribution), state
            return _scale(policy, distribution.mode() if noise is None else _add_noise(distribution, noise)), state
        if not is_continuous:
            return _score_actions(policy, inputs)
        chosen = policy._predict(inputs, deterministic=True) if noise is None else _sample(policy, inputs, noise)
        return _scale(policy, chosen)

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


def read_trained_policy(model: Any) -> tuple[Policy, list[Finding]]:
    """Return the policy of a model whose weights will be scored, and findings. Raises Refusal if one is an error."""
    policy, findings = Policy(model), [*check_wrappers(model), *check_statistics(model)]
    stop_at_error(findings)
    return policy, findings


def can_sample(policy: Any) -> bool:
    """Return whether a library's policy draws each action independently from a distribution."""
    actor = getattr(policy, "actor", policy)
    has_distribution = hasattr(actor, "get_distribution") or hasattr(actor, "get_action_dist_params")
    return has_distribution and not getattr(actor, "use_sde", False)


def uses_masks(policy: Any) -> bool:
    """Return whether a library's policy chooses among the legal actions only, as that of MaskablePPO does."""
    return "action_masks" in inspect.signature(policy.predict).parameters


def _step_lstm(policy: Any, inputs: Any, state: Tensor | None) -> tuple[Any, Tensor]:
    """Return a recurrent policy's distribution of actions, and its new state."""
    rows = len(next(iter(inputs.values())) if isinstance(inputs, Mapping) else inputs)
    layers, _, size = policy.lstm_hidden_state_shape
    state = torch.zeros(rows, 2 * layers * size) if state is None else state
    hidden, cell = state.reshape(rows, 2, layers, size).permute(1, 2, 0, 3).contiguous()
    episode_starts = torch.zeros(rows)  # a new episode brings a state of zeros instead
    distribution, new_state = policy.get_distribution(inputs, (hidden, cell), episode_starts)
    return distribution, torch.stack(new_state).permute(2, 0, 1, 3).flatten(1)


def _score_actions(policy: Any, inputs: Any) -> Tensor:
    """Return Q-values or logits. Any other kind of policy returns its best action."""
    if hasattr(policy, "q_net"):
        scores: Tensor = policy.q_net(inputs)
    elif hasattr(policy, "get_distribution"):
        scores = _read_logits(policy, policy.get_distribution(inputs))
    else:
        scores = policy._predict(inputs, deterministic=True)
    return scores


def _read_logits(policy: Any, distribution: Any) -> Tensor:
    found = distribution.distributions if hasattr(distribution, "distributions") else distribution.distribution
    if not isinstance(found, list):
        logits: Tensor = found.logits
        return logits
    logits = torch.cat([part.logits for part in found], 1)
    # MaskablePPO has two logits for a binary switch, where all other policies have one.
    return logits if hasattr(policy.action_space, "nvec") else logits[:, 1::2] - logits[:, ::2]


def _sample(policy: Any, inputs: Any, noise: Tensor) -> Tensor:
    if hasattr(policy, "get_distribution"):
        return _add_noise(policy.get_distribution(inputs), noise)
    mean, log_std, _ = policy.actor.get_action_dist_params(inputs)
    return torch.tanh(mean + log_std.exp() * noise.flatten(1))


def _add_noise(distribution: Any, noise: Tensor) -> Tensor:
    normal = distribution.distribution
    return torch.addcmul(normal.loc, normal.scale, noise.flatten(1))


def _scale(policy: Any, chosen: Tensor) -> Tensor:
    """Bring continuous actions into the range of their space, as `predict` does."""
    actions = policy.action_space
    chosen = chosen.reshape(-1, *actions.shape)
    low, high = (torch.tensor(bound, dtype=chosen.dtype) for bound in (actions.low, actions.high))
    return low + 0.5 * (chosen + 1) * (high - low) if policy.squash_output else chosen.maximum(low).minimum(high)


def _name_buffer(statistic: str, key: str) -> str:
    return f"{statistic}_{key}" if key else statistic
