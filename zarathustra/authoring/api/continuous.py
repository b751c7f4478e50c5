"""Creates the folder of a continuous project from Python. Nothing here uploads or pays."""

from collections.abc import Callable, Mapping, Sequence
from os import PathLike
from pathlib import Path
from typing import Any

from zarathustra.authoring.continuous.drafts import DURATION, REWARD, ContinuousDraft, ContinuousOptions
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import parse_accept
from zarathustra.core.reasons import Reason
from zarathustra.sdk.api.account import Zarathustra
from zarathustra.sdk.api.connection import run_sync
from zarathustra.sdk.api.default_network import find_network
from zarathustra.sdk.api.python_callers import reporting
from zarathustra.sdk.competitions.deadlines import Deadline


@reporting("creating the project")
def create_continuous(  # noqa: PLR0913  (the options of `project init`)
    folder: str | PathLike[str],
    module: Any,
    example: Any = None,
    evaluator: str | PathLike[str] | None = None,
    *,
    env: str | Callable[[], Any] | None = None,
    episodes: Episodes | None = None,
    goal: float | None = None,
    metric: str | None = None,
    higher_is_better: bool | None = None,
    best: float | None = None,
    call: Callable[..., Any] | str | None = None,
    data: Mapping[str, Any] | None = None,
    reward: str = REWARD,
    duration: Deadline = DURATION,
    title: str | None = None,
    description: str | None = None,
    licence: str | None = None,
    after: int | None = None,
    network: Zarathustra | None = None,
    packages: Sequence[str] | None = None,
    tokenizer: Any = None,
    max_new_tokens: int | None = None,
    rank: int | None = None,
    accept: Sequence[str] = (),
) -> ContinuousDraft:
    """Write a project that pays for better weights of your torch module, as `project init --module` does.

    This runs your evaluator on the module twice, in torch and as operators will, and refuses if the scores differ. The
    folder gets the source of the module's class, its layers and their settings, which `publish` makes public. If the
    class comes from a library or a notebook's cell, the folder lists only its layers and settings. This function needs
    the extra `torch`.

    Args:
        folder: A new or empty folder.
        module: The `torch.nn.Module`, with the trained weights to beat. Contributors can change its trainable
            parameters and BatchNorm statistics. Its other tensors stay fixed. It may also be a Stable-Baselines3
            model, whose VecNormalize statistics then count as weights. Or it is the Hugging Face name or folder of a
            Llama, Mistral, Qwen2 or Qwen3 model, or a peft model on one, and contributors submit LoRA adapters.
        example: A batch of inputs: a tensor or array, or a tuple of them. With None, it is taken from the evaluator.
        evaluator: The path of a Python file that defines `evaluate(model, rng)`, `generate(rng, n)`, or both.
            `evaluate` calls the model on NumPy arrays, and returns one loss per sample, or one number. `generate`
            returns the inputs and targets of `n` samples, on which contributors train.
        env: Instead of an evaluator: the id of a Gymnasium environment in pure Python, or a function that builds one.
            The metric is the mean return. The module gets a batch of observations, and returns continuous actions, or a
            logit for each discrete action. It may also take a `mask` and a recurrent `state`. The function and the
            libraries that it needs are published.
        episodes: With `env`: the number of episodes in a round, their time limit, and whether actions are sampled.
        goal: The value of your metric that earns the whole reward. On the way there, every halving of the distance to
            `best` earns about the same. It is required, unless `after` brings one. If you leave it out, the error
            gives your module's value, and suggests a goal.
        metric: Without `evaluate`: "mse", "mae", "rmse", "r2", "accuracy", "log-loss", "f1" or "auc". With it, the name
            under which its values are shown.
        higher_is_better: Whether `evaluate` returns scores instead of losses. Your own `evaluate` needs this or `best`.
        best: The value of a perfect model, such as 0 for an error, which also shows the direction. A built-in metric
            has its own. Without it, equal steps towards the goal earn about the same.
        call: What the evaluator's `model` computes instead of `forward`: one of the module's methods or its name, or a
            torch function `call(module, *inputs)`. Use a function to reduce large outputs, such as logits to losses.
        data: Public arrays, bytes or `Path`s by name, such as a vocabulary, of up to 64 MiB. `evaluate` and `generate`
            get them as a third argument, in which bytes and files are arrays of uint8.
        reward: What the whole way from your module to the goal earns, such as "2 ETH" or "5000 USDC".
        duration: How long the project takes submissions: a `timedelta`, or a string such as "90d".
        title: By default the folder's name.
        description: By default the docstring of the evaluator's file.
        licence: The licence of the models. By default Apache-2.0.
        after: The number of a project to continue. The best of its champions and its baseline under your evaluator is
            loaded into `module`. Its metric, direction, best value, goal, texts and licence are the defaults.
        network: The network that the project must suit. By default that of the profile in use, if there is one.
        packages: The names of your own modules and data files that the evaluator needs. They are published with the
            project, as are the pure-Python libraries that it imports.
        tokenizer: For any other causal language model, which is traced: its tokenizer. A model's name brings its own.
        max_new_tokens: For a language model: the length of the longest completion. The file `evaluator` then defines
            `tasks(rng, n)` and any rewards as TRL takes them, or an `evaluate` that calls `model.generate` and
            `model.loss`.
        rank: With a model's name or a peft model: the highest rank of an adapter. By default 16, or your adapter's.
        accept: The ids of the rules whose objections and warnings you accept. The folder remembers them.

    Returns:
        The module's two scores, the derived terms, and any warnings.

    Raises:
        Invalid: The folder is not empty, the goal is missing or no better than your module, or operators could not
            reproduce your score. The message names the cause.

    Example:
        print(zarathustra.create_continuous("burgers", trained, torch.zeros(1, 64), "evaluator.py", goal=1e-5, best=0))
        print(zarathustra.create_continuous("pole", ppo, env="CartPole-v1", goal=490, best=500))
        print(zarathustra.create_continuous("sums", "Qwen/Qwen3-0.6B", None, "task.py", max_new_tokens=8, goal=0.95))
    """
    from zarathustra.authoring.environments.creation import EnvironmentTask, create_from_model  # needs torch
    from zarathustra.authoring.language.creation import TextTask, create_language_project

    if (env is None) == (evaluator is None):
        raise Invalid(Reason.BAD_ARGUMENT, "pass either the path of an `evaluator` or an `env`")
    if env is None and episodes is not None:
        raise Invalid(Reason.BAD_ARGUMENT, "`episodes` needs an `env`")
    has_text_options = any(option is not None for option in (tokenizer, max_new_tokens, rank))
    is_language_model = has_text_options or (env is None and isinstance(module, str | PathLike))
    if is_language_model and (env is not None or example is not None):
        raise Invalid(Reason.BAD_ARGUMENT, "a language model takes neither an `env` nor an `example`")
    test = EnvironmentTask(env, episodes or Episodes()) if evaluator is None else Path(evaluator)
    options = ContinuousOptions(
        goal=goal,
        metric=metric,
        higher_is_better=higher_is_better,
        best=best,
        call=call,
        data=data,
        reward=reward,
        duration=duration,
        title=title,
        description=description,
        after=after,
        licence=licence,
        packages=packages,
        accepted=parse_accept(accept),
    )
    if is_language_model and isinstance(test, Path):
        task = TextTask(test, tokenizer, max_new_tokens, rank)
        return run_sync(create_language_project(Path(folder), module, task, options, *find_network(network)))
    return run_sync(create_from_model(Path(folder), module, example, test, options, *find_network(network)))
