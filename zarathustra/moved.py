"""Where modules of earlier releases are now: programs import them by their old names.

`import zarathustra.sdk.tickets` gives the module itself, not a copy, so its classes and errors are the same ones.
"""

import sys
from collections.abc import Callable, Iterator, Sequence
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any, Final

# The modules that moved from each package into a room of it, with their new name behind a colon if they have one. A
# name leaves this table only with a new major version.
_ROOMS: Final = {
    "services.portal.api": "answers answering spreadsheet feed sharing downloads",
    "services.portal.projection.questions": "accounts conduct offers pulse story forecast queries fees",
    "zarathustra.sdk.owning": "owner terms folder initial kit gates texts documents",
    "zarathustra.sdk.trying": "preflight advice chances probes rare_data recall trials",
    "zarathustra.sdk.contributing": (
        "contributor entering entries tickets signed_reveals drop_box pinning pinning_hints"
    ),
    "zarathustra.sdk.operating": "operators key_folder vote_file administrator deployer",
    "zarathustra.sdk.reading": "projects submissions verdicts receipts credits watch disputes",
    "zarathustra.chain.nodes": "rpc endpoints answers quantities gathering headers rlp_list web3_rpc web3_provider",
    "zarathustra.chain.events": "logs search history scan follow facts blooms receipts",
    "zarathustra.chain.sending": "transactions flights fees pool wallet operator_sender posted",
    "zarathustra.chain.deployments": "deploy deploy_parameters deployment immutables releases wiring addresses",
    "zarathustra.chain.governing": "administration roles timelock",
    "zarathustra.core.facts": "events messages canonical timeline offers",
    "zarathustra.core.texts": "amounts handwritten nesting:handwritten explanations",
    "zarathustra.core.bounds": "limits newest reach full_disk",
    "zarathustra.core.statistics": "promotion_bets:bets promotion_student:student",
    "zarathustra.formats.evaluators": (
        "evaluator python_evaluator goals expression elementwise augmentation data_set token_stream "
        "random_stream numbers"
    ),
    "zarathustra.formats.ops": "operations layers functions costs prices",
    "zarathustra.duty.standing": "avs earnings stake seat",
    "zarathustra.duty.blocks": "nodes moves seeds tasks view",
    "zarathustra.runtime.web": "body connector http problems web_api shares node_api",
    "zarathustra.bus.kafka": (
        "kafka_admin:admin kafka_batches:batches kafka_connection:connection kafka_membership:membership "
        "kafka_reading:reading kafka_records:records topic_settings access grants"
    ),
    "devnet.parts": "anvil anvil_program chain chains geth kafka kafka_jars monitoring ports",
    "devnet.running": "children processes memory progress ledger",
}
_LEGACY_ENGINES: Final = {"exact": "ops graph digest", "pinned": "cuda_worker engine rounds warmup worker"}


def _list_moves() -> Iterator[tuple[str, str]]:
    for room, modules in _ROOMS.items():
        for module in modules.split():
            old, _, new = module.partition(":")
            yield f"{room.rpartition('.')[0]}.{old}", f"{room}.{new or old}"
    for engine, modules in _LEGACY_ENGINES.items():
        for name in (engine, *(f"{engine}.{module}" for module in modules.split())):
            yield f"zarathustra.scoring.{name}", f"zarathustra.scoring.legacy.{name}"
    for name in _LEGACY_ENGINES["exact"].split():
        yield f"zarathustra.scoring.{name}", f"zarathustra.scoring.legacy.exact.{name}"
    yield "zarathustra.exact.attention", "zarathustra.scoring.legacy.exact.attention"


MOVED: Final = dict(_list_moves())


class _OldNames(MetaPathFinder, Loader):
    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return ModuleSpec(fullname, self) if fullname in MOVED else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = import_module(MOVED[module.__name__])


class _List:
    """What `pkgutil` asks for the modules in one place of a package's path."""

    def __init__(self, package: str) -> None:
        if package not in {old.rpartition(".")[0] for old in MOVED}:
            raise ImportError(package)  # as every path hook does with what is not its own
        self._package = f"{package}."

    def find_spec(self, fullname: str, target: ModuleType | None = None) -> None:
        """Leave it to `_OldNames`."""

    def iter_modules(self, prefix: str) -> Iterator[tuple[str, bool]]:
        old = (name.removeprefix(self._package) for name in MOVED if name.startswith(self._package))
        return ((prefix + name, False) for name in old)


def look_into(module: str) -> Callable[[str], Any]:
    """Return the `__getattr__` of a package that was this module before."""
    return lambda name: getattr(import_module(module), name)


def keep_old_names() -> None:
    """Let programs import what moved. Those that list a package find them too, once its name is in its `__path__`."""
    sys.meta_path.insert(0, _OldNames())  # first, or a module of a moved package would be loaded a second time
    sys.path_hooks.append(_List)
