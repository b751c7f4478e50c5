"""The options of `zarathustra project init --module`, which makes a project from a torch module."""

import sys
from collections.abc import Callable, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import fields
from pathlib import Path
from typing import Any, Final

import click

from zarathustra.authoring.competitions.drafts import Draft
from zarathustra.authoring.continuous.drafts import DURATION, REWARD, ContinuousDraft, ContinuousOptions
from zarathustra.authoring.environments.episodes import Episodes
from zarathustra.authoring.module_competitions.options import ModuleOptions, parse_module_accept
from zarathustra.cli.accepting import accept_option
from zarathustra.cli.context import FILE, PathType
from zarathustra.cli.owner.init_environment import (
    ENVIRONMENT_OPTIONS,
    environment_options,
    find_environment,
    is_saved_model,
)
from zarathustra.core.findings import parse_accept
from zarathustra.drafting.options import Options
from zarathustra.formats.preprocessing import DataLink
from zarathustra.sdk.network.config import Network
from zarathustra.system.sync_runner import run_interruptibly
from zarathustra.telemetry.status_line import reporting_progress

Rule = tuple[bool, Sequence[str], str]  # whether it applies, the options that it then forbids, and why

MODULE_OPTIONS: Final = (
    *("module", "evaluator", "weights", "part", "goal", "higher_is_better", "best", "reward", "duration"),
    *("packages", "max_new_tokens", "rank", "call", "env", *ENVIRONMENT_OPTIONS),
)
SHARED_OPTIONS: Final = ("metric", "licence", "after", "accept")
TEST_OPTIONS: Final = (
    "test",
    "validation",
    "loss",
    "call",
    "classes",
    "labels",
    "ignore_index",
    "ordered",
    "is_unproven",
    "hosted_at",
    "rank",
    "force",
)
# The options that a competition on a module shares with a continuous project, and with other competitions.
WITH_TEST: Final = (
    *("module", "weights", "part", "higher_is_better", "best", *SHARED_OPTIONS),
    *("deadline", "prize", "guaranteed", "full_gain", "is_invited", "entries", "links", "drop_box"),
    *("target", "other_targets", "weight", "group", "dropped", "positive_class", "tokenizer"),
)


def module_options(command: Callable[..., None]) -> Callable[..., None]:
    options = (
        click.option(
            "--module",
            metavar="FILE:CLASS",
            is_eager=True,  # it decides which values --metric can have
            help="Your PyTorch model, such as model.py:Net or 'model.py:Net(width=64)'. The file will be published. "
            "With --env, it may also be your own saved Stable-Baselines3 model, such as ppo.zip.",
        ),
        click.option(
            "--evaluator",
            type=FILE,
            help="With --module: a Python file that defines evaluate(model, rng), generate(rng, n), or both.",
        ),
        click.option(
            "--packages",
            multiple=True,
            metavar="NAME",
            help="With --module: a module or package of yours that the test imports. Repeatable. It is "
            "published, and so are the pure-Python libraries that the test needs.",
        ),
        environment_options,
        click.option(
            "--max-new-tokens",
            type=click.IntRange(1),
            metavar="COUNT",
            help="The longest completion of a language model, which is then scored on text. --evaluator defines "
            "tasks(rng, n). --module is a model's name on Hugging Face, or a function that returns a peft model, or "
            "with --tokenizer any causal model.",
        ),
        click.option(
            "--weights",
            type=PathType(exists=True, path_type=Path),
            help="With --module: the trained checkpoint to beat. An untrained model gives rewards away.",
        ),
        click.option("--part", metavar="KEY", help="The model to take if --weights holds several, such as `ema`."),
        click.option(
            "--goal",
            type=float,
            metavar="VALUE",
            help="With --module: the value that earns the whole reward. Every halving of the error on the way earns "
            "about the same. It is required, unless --after brings one. If you leave it out, the error suggests one.",
        ),
        click.option(
            "--higher-is-better/--lower-is-better",
            default=None,
            help="With --module: whether evaluate or --loss returns scores or losses. They need this or --best.",
        ),
        click.option(
            "--best",
            type=float,
            metavar="VALUE",
            help="With --module: the value of a perfect model, such as 0 for an error or 1 for an accuracy.",
        ),
        click.option(
            "--reward",
            metavar="AMOUNT",
            help=f"With --module: what the whole way from your model to --goal earns. By default {REWARD}.",
        ),
        click.option(
            "--duration",
            metavar="PERIOD",
            help=f"With --module: how long the project takes submissions. By default {DURATION}.",
        ),
        click.option(
            "--test",
            type=FILE,
            help="With --module: the rows to hide, on which your model was not trained. This file and --data hold "
            "named arrays, as .npz or .safetensors. They may hold chats, as .jsonl or .parquet, if --module is a "
            "language model's name on Hugging Face.",
        ),
        click.option(
            "--rank",
            type=click.IntRange(1),
            metavar="COUNT",
            help="With a language model's name: the highest rank of an entry's LoRA adapter. By default 16.",
        ),
        click.option("--validation", type=FILE, help="With --test: public rows on which your model was not trained."),
        click.option(
            "--loss",
            metavar="FUNCTION",
            help="With --test: a function loss(outputs, *targets) in the module's file, with one number for each row. "
            "--metric is then only its name.",
        ),
        click.option(
            "--call",
            metavar="FUNCTION",
            help="With --test or --env: a function call(module, *inputs) in the module's file, to run instead of "
            "forward.",
        ),
        click.option(
            "--class-name",
            "classes",
            multiple=True,
            metavar="NAME",
            help="With --test: repeat it for each class, in order.",
        ),
        click.option(
            "--ignore-index",
            type=int,
            metavar="LABEL",
            help="With --test: the label of a token, pixel or tag that the metric skips besides NaN and -100.",
        ),
        click.option(
            "--ordered/--unordered",
            default=None,
            help="With --test: whether its rows are in time order, oldest first. By default they keep their order, "
            "unless they are sorted by their class. --unordered shuffles them.",
        ),
        click.option(
            "--hosted-at",
            metavar="URL",
            help="With --test: the folder at which you will host the training rows that exceed 64 MiB. Their files are "
            "written to FOLDER.training.",
        ),
        click.option(
            "--unproven",
            "is_unproven",
            is_flag=True,
            help="With --test: pay for a gain without a statistical proof. Luck can then win.",
        ),
        click.option(
            "--force",
            is_flag=True,
            help="With --test and --after: accept changed-module and uncompared-round.",
        ),
        accept_option,
    )
    for option in reversed(options):
        command = option(command)
    return command


def list_test_rules(given: Mapping[str, Any], *, has_data: bool) -> list[Rule]:
    """Return the rules for the options of a competition on a module."""
    others = [name for name in given if name not in (*TEST_OPTIONS, *WITH_TEST)]
    return [
        ("module" not in given, ("test",), "needs --module, such as model.py:Net"),
        (not has_data, ("test",), "needs --data, the training rows"),
        ("deadline" not in given, ("test",), "needs a --deadline, such as 2027-02-01"),
        ("after" in given, ("weights",), "cannot be combined with --after, which starts from the winner"),
        ("weights" not in given, ("part",), "needs --weights"),
        (True, others, "cannot be combined with --test"),
    ]


def init_module_competition(
    folder: Path, data: Path, given: Mapping[str, Any], network: Network | None
) -> tuple[Draft, Options]:
    """Build the module that the options name, and write its competition."""
    with reporting_progress("building the module"), redirect_stdout(sys.stderr):  # the owner's code may print
        from zarathustra.authoring.continuous.model_source import build_module, load_function
        from zarathustra.authoring.module_competitions.chats.rows import is_chat_file
        from zarathustra.authoring.module_competitions.creation import write_module_competition  # needs torch

        settings = dict(given)
        accept, force = settings.pop("accept", ()), settings.pop("force", False)
        accepted = parse_module_accept(accept, force=force, after=given.get("after"))
        module, source = settings.pop("module"), ""
        if not is_chat_file(data) or ".py:" in module:
            module, source = build_module(module, settings.pop("weights", None), settings.pop("part", None))
        elif "weights" in settings:
            raise click.UsageError("--weights needs a --module in a Python file")
        own = {field.name: settings.pop(field.name) for field in fields(ModuleOptions) if field.name in settings}
        for role in ("call", "loss"):
            if role in own:
                source += f"# Its `{role}` is {' '.join(own[role].split())}\n"
                own[role] = load_function(given["module"], own[role])
        if "loss" in own:
            own["name"] = settings.pop("metric", None)
        elif "metric" in settings:
            settings["metric"] = settings["metric"].lower().replace("_", "-")
        if settings.pop("is_unproven", False):
            own["proven"] = False
        settings["links"] = [DataLink(url, digest.lower()) for url, digest in given.get("links", ())]
        options = Options(**settings, has_module=True, accepted=accepted)
        module_settings = ModuleOptions(**own, module=module, source=source)
        return run_interruptibly(write_module_competition(folder, data, module_settings, options, network)), options


def init_from_module(folder: Path, given: Mapping[str, Any], network: Network | None) -> ContinuousDraft:
    """Build the module that the options name, and write its project."""
    with reporting_progress("building the module"), redirect_stdout(sys.stderr):  # the owner's code may print
        from zarathustra.authoring.continuous.model_source import load_function
        from zarathustra.authoring.environments.creation import EnvironmentTask, create_from_model  # needs torch
        from zarathustra.authoring.language.creation import TextTask, create_language_project
        from zarathustra.authoring.language.tokenizer import load_tokenizer

        env = find_environment(given["env"]) if "env" in given else None
        is_named = "max_new_tokens" in given and "tokenizer" not in given and ".py:" not in given["module"]
        model, source = (given["module"], None) if is_named else _load_model(given, env)
        episodes = Episodes(
            count=given.get("episodes"),
            max_steps=given.get("max_steps"),
            sample="samples_actions" in given,
            differs_from_training="differs_from_training" in given,
        )
        test = given["evaluator"] if env is None else EnvironmentTask(env, episodes)
        settings = {field.name: given[field.name] for field in fields(ContinuousOptions) if field.name in given}
        if "packages" in settings:
            settings["packages"] = [name for name in settings["packages"] if name]
        if "call" in settings:
            settings["call"] = load_function(given["module"], given["call"])
            source = f"{source}# Its `call` is {' '.join(given['call'].split())}\n"
        options = ContinuousOptions(**settings, source=source, accepted=parse_accept(given.get("accept")))
        if given.keys() & {"tokenizer", "max_new_tokens"}:
            tokenizer = load_tokenizer(given["tokenizer"]) if "tokenizer" in given else None
            task = TextTask(given["evaluator"], tokenizer, given.get("max_new_tokens"), given.get("rank"))
            return run_interruptibly(create_language_project(folder, model, task, options, network))
        return run_interruptibly(create_from_model(folder, model, None, test, options, network))


def _load_model(given: Mapping[str, Any], env: Any) -> tuple[Any, str | None]:
    """Return the model of --module, and its source if that is a file."""
    from zarathustra.authoring.continuous.model_source import build_module
    from zarathustra.authoring.environments.algorithms import load_saved_model

    if is_saved_model(given):
        return load_saved_model(Path(given["module"]), given.get("vec_normalize"), env), None
    return build_module(given["module"], given.get("weights"), given.get("part"))
