"""Opens the owner's original environment or the published one for a check, and leaves this process as it was."""

import logging
import sys
import warnings
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, redirect_stdout
from dataclasses import dataclass
from io import StringIO
from typing import Any

from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.environments.playing import seed_globals
from zarathustra.formats.packages.names import NATIVE_SUFFIXES
from zarathustra.scoring.owner_code.program import restoring_process
from zarathustra.scoring.owner_code.randomness import seed_process, seed_python_generators


@contextmanager
def opening(make: Callable[[], Any], attempt: int) -> Iterator[Callable[[], Any]]:
    """Yield `make`. The attempt decides what generators without a seed draw, but the global ones always start alike."""
    key = attempt.to_bytes(16, "big")
    with restoring_process(), _hiding_output():
        warnings.simplefilter("ignore")  # they would be about our random actions, or about a repeated registration
        seed_process(key)
        seed_python_generators(key)
        seed_globals(0, 0)
        yield make


@contextmanager
def _hiding_output() -> Iterator[None]:
    """Hide prints and logged warnings. The checks import a package hundreds of times, and falsify its counters."""
    previous = logging.root.manager.disable
    logging.disable(max(previous, logging.WARNING))
    try:
        with redirect_stdout(StringIO()):
            yield
    finally:
        logging.disable(previous)


@dataclass(frozen=True)
class PublishedCode:
    """An evaluator, the owner's packages that travel with it, and the id that it registers itself, if any."""

    file: OwnFile
    packages: Collection[str]
    registered_id: str | None

    @contextmanager
    def opening(self, function: str, attempt: int) -> Iterator[Callable[..., Any]]:
        """Yield one of its functions. The owner's globals and classes start again, as they do in each round."""
        with opening(self.file.execute, attempt) as execute, self._hiding_own_code(), self.file.explaining_errors():
            names = execute()
            seed_globals(0, 0)
            yield names[function]

    @contextmanager
    def _hiding_own_code(self) -> Iterator[None]:
        """Hide the imported packages and the registered id, which would bring the state of this process along."""
        import gymnasium

        packages = [name for name in self.packages if name != "gymnasium" and not _has_compiled_module(name)]
        modules, registered = _pop_modules(packages), dict(gymnasium.registry)
        gymnasium.registry.pop(self.registered_id or "", None)
        try:
            yield
        finally:
            _pop_modules(packages)
            sys.modules.update(modules)
            gymnasium.registry.clear()
            gymnasium.registry.update(registered)


def _list_modules(package: str) -> list[str]:
    return [name for name in list(sys.modules) if name.partition(".")[0] == package]


def _pop_modules(packages: Collection[str]) -> dict[str, Any]:
    return {name: sys.modules.pop(name) for package in packages for name in _list_modules(package)}


def _has_compiled_module(package: str) -> bool:
    """Return whether a package has loaded an extension, which may not survive a second import."""
    files = (getattr(sys.modules[name], "__file__", None) or "" for name in _list_modules(package))
    return any(file.endswith(NATIVE_SUFFIXES) for file in files)
