"""Writes the evaluator's `make_env()`, which builds the owner's environment in a process that knows nothing else."""

import inspect
import sys
from collections.abc import Callable, Collection
from functools import partial
from typing import Any, Final

from zarathustra.authoring.environments.definitions import Definitions, is_importable
from zarathustra.authoring.environments.wrappers import require_no_library_wrapper
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason

Environment = str | Callable[[], Any]

# The evaluator's own names, and those that creation reads from it.
RESERVED: Final = (
    *("make_env", "evaluate", "generate", "stack_observations", "read_mask", "choose_actions", "play_episodes"),
    *("ENVIRONMENT", "EPISODES", "COPIES", "STEPS"),
    *("CALLS", "SAMPLES", "LOSS_RANGE", "DIFFERENCE_RANGE", "HANDLES_NON_FINITE"),
)
REGISTRATION: Final = """\
if {id!r} not in gymnasium.registry:
    gymnasium.register({id!r}, {arguments})"""


def build_environment(env: Environment) -> Any:
    """Return a new instance of the owner's environment. Raises Invalid if `env` does not describe one."""
    import gymnasium

    if not (isinstance(env, str | partial) or inspect.isfunction(env) or inspect.isclass(env)):
        why = "`env` must be an environment's id, or a function without arguments that builds it"
        raise Invalid(Reason.BAD_ARGUMENT, f"{why}, because operators build their own. Found a {type(env).__name__}")
    try:
        made = gymnasium.make(env) if isinstance(env, str) else env()
    except Exception as error:  # the owner's code may raise anything
        why = f"the environment cannot be built: {type(error).__name__}: {error}"
        raise Invalid(Reason.BAD_ARGUMENT, why) from error
    if not isinstance(made, gymnasium.Env):
        raise Invalid(
            Reason.BAD_ARGUMENT,
            f"`env` must build one gymnasium.Env, not a {type(made).__name__}. Leave out vectorized environments: "
            "the evaluator runs several copies itself, and the statistics of VecNormalize come from the model",
        )
    return made


def write_factory(
    env: Environment, made: Any, packages: Collection[str], time_limit: int | None
) -> tuple[str, str | None]:
    """Return the source of `make_env` and of all that it needs, and the id that this source registers, if any.

    `made` is an instance of `env`. `make_env` adds the `time_limit`.
    """
    scripts = {"__main__", *(name for name in _list_modules(env) if not is_importable(name, packages))}
    definitions = Definitions(scripts, RESERVED)
    definitions.imports.update(["import gymnasium", "import numpy as np"])
    if isinstance(env, str):
        if ":" in env:
            definitions.imports.add(f"import {env.partition(':')[0]}")
        expression = f"gymnasium.make({made.unwrapped.spec.id!r}, disable_env_checker=True)"
    else:
        function = definitions.express(env)
        expression = function.removeprefix("lambda: ") if function.startswith("lambda: ") else f"({function})()"
        expression = f"{function}()" if function.isidentifier() else expression
    registration = _write_registration(made.unwrapped.spec, definitions, scripts)
    require_no_library_wrapper(made, definitions.stand_ins)
    if time_limit is not None:
        expression = f"gymnasium.wrappers.TimeLimit({expression}, {time_limit})"
    imports = sorted(definitions.imports, key=lambda line: ("__future__" not in line, line.startswith("from"), line))
    parts = ["\n".join(imports), *definitions.statements, registration, f"def make_env():\n    return {expression}"]
    return "\n\n\n".join(filter(None, parts)), made.unwrapped.spec.id if registration else None


def _list_modules(value: Any) -> list[str]:
    """Return the module that defines a function or a class, or the modules of a `partial` and its arguments."""
    if isinstance(value, partial):
        return [name for part in (value.func, *value.args, *value.keywords.values()) for name in _list_modules(part)]
    is_definition = inspect.isfunction(value) or inspect.isclass(value)
    return [value.__module__] if is_definition and value.__module__ not in sys.stdlib_module_names else []


def _write_registration(used: Any, definitions: Definitions, scripts: Collection[str]) -> str:
    """Return code that registers an id, which the owner's script may have done by an import or a call of its own."""
    import gymnasium

    spec = used and gymnasium.registry.get(used.id)
    if spec is None or f'id="{spec.id}"' in inspect.getsource(gymnasium.envs):
        return ""
    entry_point = spec.entry_point
    is_named = isinstance(entry_point, str)
    creator = gymnasium.envs.registration.load_env_creator(str(entry_point)) if is_named else entry_point
    modules = _list_modules(creator) or [creator.__module__]
    is_copied = any(name in scripts for name in modules)
    definitions.imports.update(f"import {name}" for name in modules if name not in scripts)
    settings = {"max_episode_steps": spec.max_episode_steps, "kwargs": spec.kwargs}
    try:
        arguments = [definitions.express(entry_point if is_named and not is_copied else creator)]
        arguments += [f"{name}={definitions.express(value)}" for name, value in settings.items() if value]
    except Invalid:
        if is_copied:
            raise
        return ""  # a package usually registers its ids when it is imported
    if spec.additional_wrappers:
        wrappers = [(wrapper.name, wrapper.entry_point, wrapper.kwargs) for wrapper in spec.additional_wrappers]
        specs = (f"gymnasium.envs.registration.WrapperSpec(*{definitions.express(fields)})" for fields in wrappers)
        arguments.append(f"additional_wrappers=({', '.join(specs)},)")
    return REGISTRATION.format(id=spec.id, arguments=", ".join(arguments))
