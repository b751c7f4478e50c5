"""Backward compatibility: maps the import paths and names of earlier package versions to the current ones.

An old path imports the current module itself, so its classes and exceptions are the same objects. Every use of an old
path or name emits a `DeprecationWarning`. An entry may be removed from the tables below only in a new major version.

Type checkers cannot follow these tables, so `make generate` writes a `.pyi` stub for each old path of the SDK.
"""

import sys
import warnings
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FrameType, ModuleType
from typing import Any, Final

# Old module -> current module.
MOVED: Final[dict[str, str]] = {
    "devnet.anvil": "devnet.parts.anvil",
    "devnet.anvil_program": "devnet.parts.anvil_program",
    "devnet.chain": "devnet.parts.chain",
    "devnet.chains": "devnet.parts.chains",
    "devnet.children": "devnet.running.children",
    "devnet.closing": "devnet.summary",
    "devnet.founding": "devnet.bootstrap",
    "devnet.geth": "devnet.parts.geth",
    "devnet.kafka": "devnet.parts.kafka",
    "devnet.kafka_jars": "devnet.parts.kafka_jars",
    "devnet.ledger": "devnet.running.ledger",
    "devnet.memory": "devnet.running.memory",
    "devnet.parts.monitoring": "devnet.monitoring",
    "devnet.places": "devnet.paths",
    "devnet.ports": "devnet.parts.ports",
    "devnet.processes": "devnet.running.processes",
    "devnet.progress": "devnet.running.progress",
    "devnet.stay": "devnet.up",
    "services.aggregator.patience": "services.aggregator.early_records",
    "services.notifier.people": "services.notifier.apprise_channel",
    "services.notifier.telling": "services.notifier.dispatch",
    "services.notifier.words": "services.notifier.message_texts",
    "services.portal.answering": "services.portal.api.responses",
    "services.portal.answers": "services.portal.schemas",
    "services.portal.api.answering": "services.portal.api.responses",
    "services.portal.api.answers": "services.portal.schemas",
    "services.portal.api.downloads": "services.portal.downloads",
    "services.portal.api.sharing": "services.portal.api.cache",
    "services.portal.feed": "services.portal.api.feed",
    "services.portal.pages.words": "services.portal.pages.formatting",
    "services.portal.projection.accounts": "services.portal.projection.reads.accounts",
    "services.portal.projection.conduct": "services.portal.projection.reads.conduct",
    "services.portal.projection.fees": "services.portal.projection.reads.fees",
    "services.portal.projection.forecast": "services.portal.projection.reads.forecast",
    "services.portal.projection.offers": "services.portal.projection.reads.offers",
    "services.portal.projection.pulse": "services.portal.projection.reads.pulse",
    "services.portal.projection.queries": "services.portal.projection.reads.queries",
    "services.portal.projection.questions": "services.portal.projection.reads",
    "services.portal.projection.questions.accounts": "services.portal.projection.reads.accounts",
    "services.portal.projection.questions.conduct": "services.portal.projection.reads.conduct",
    "services.portal.projection.questions.fees": "services.portal.projection.reads.fees",
    "services.portal.projection.questions.forecast": "services.portal.projection.reads.forecast",
    "services.portal.projection.questions.offers": "services.portal.projection.reads.offers",
    "services.portal.projection.questions.pulse": "services.portal.projection.reads.pulse",
    "services.portal.projection.questions.queries": "services.portal.projection.reads.queries",
    "services.portal.projection.questions.story": "services.portal.projection.reads.story",
    "services.portal.projection.story": "services.portal.projection.reads.story",
    "services.portal.sharing": "services.portal.api.cache",
    "services.portal.spreadsheet": "services.portal.api.spreadsheet",
    "services.portal.start": "services.portal.pages.home",
    "zarathustra.bus.access": "zarathustra.bus.kafka.access",
    "zarathustra.bus.grants": "zarathustra.bus.kafka.grants",
    "zarathustra.bus.kafka_admin": "zarathustra.bus.kafka.admin",
    "zarathustra.bus.kafka_batches": "zarathustra.bus.kafka.batches",
    "zarathustra.bus.kafka_connection": "zarathustra.bus.kafka.connection",
    "zarathustra.bus.kafka_membership": "zarathustra.bus.kafka.membership",
    "zarathustra.bus.kafka_reading": "zarathustra.bus.kafka.reading",
    "zarathustra.bus.kafka_records": "zarathustra.bus.kafka.records",
    "zarathustra.bus.topic_settings": "zarathustra.bus.kafka.topic_settings",
    "zarathustra.chain.addresses": "zarathustra.chain.deployments.addresses",
    "zarathustra.chain.administration": "zarathustra.chain.governing.administration",
    "zarathustra.chain.answers": "zarathustra.chain.nodes.answers",
    "zarathustra.chain.blooms": "zarathustra.chain.events.blooms",
    "zarathustra.chain.deploy": "zarathustra.chain.deployments.deploy",
    "zarathustra.chain.deploy_parameters": "zarathustra.chain.deployments.deploy_parameters",
    "zarathustra.chain.deployment": "zarathustra.chain.deployments.deployment",
    "zarathustra.chain.endpoints": "zarathustra.chain.nodes.endpoints",
    "zarathustra.chain.facts": "zarathustra.chain.events.facts",
    "zarathustra.chain.fees": "zarathustra.chain.sending.fees",
    "zarathustra.chain.flights": "zarathustra.chain.sending.flights",
    "zarathustra.chain.follow": "zarathustra.chain.events.follow",
    "zarathustra.chain.gathering": "zarathustra.chain.nodes.gathering",
    "zarathustra.chain.headers": "zarathustra.chain.nodes.headers",
    "zarathustra.chain.history": "zarathustra.chain.events.history",
    "zarathustra.chain.immutables": "zarathustra.chain.deployments.immutables",
    "zarathustra.chain.logs": "zarathustra.chain.events.logs",
    "zarathustra.chain.sending.operator_sender": "zarathustra.chain.operator_sender",
    "zarathustra.chain.pool": "zarathustra.chain.sending.pool",
    "zarathustra.chain.sending.posted": "zarathustra.chain.posted",
    "zarathustra.chain.quantities": "zarathustra.chain.nodes.quantities",
    "zarathustra.chain.receipts": "zarathustra.chain.events.receipts",
    "zarathustra.chain.releases": "zarathustra.chain.deployments.releases",
    "zarathustra.chain.rlp_list": "zarathustra.replaced",
    "zarathustra.chain.nodes.rlp_list": "zarathustra.replaced",
    "zarathustra.chain.sending.local_account": "zarathustra.replaced",
    "zarathustra.signing.keystore_crypto": "zarathustra.replaced",
    "zarathustra.chain.roles": "zarathustra.chain.deployments.roles",
    "zarathustra.chain.governing.roles": "zarathustra.chain.deployments.roles",
    "zarathustra.chain.rpc": "zarathustra.chain.nodes.rpc",
    "zarathustra.chain.scan": "zarathustra.chain.events.scan",
    "zarathustra.chain.search": "zarathustra.chain.events.search",
    "zarathustra.chain.timelock": "zarathustra.chain.governing.timelock",
    "zarathustra.chain.transactions": "zarathustra.chain.sending.transactions",
    "zarathustra.chain.wallet": "zarathustra.chain.sending.wallet",
    "zarathustra.chain.web3_provider": "zarathustra.chain.nodes.web3_provider",
    "zarathustra.chain.web3_rpc": "zarathustra.chain.nodes.web3_rpc",
    "zarathustra.chain.wiring": "zarathustra.chain.deployments.wiring",
    "zarathustra.cli.contributor.desk": "zarathustra.cli.contributor.session",
    "zarathustra.core.amounts": "zarathustra.core.texts.amounts",
    "zarathustra.core.bounds": "zarathustra.core",
    "zarathustra.core.bounds.full_disk": "zarathustra.sqlite_errors",
    "zarathustra.core.bounds.limits": "zarathustra.core.limits",
    "zarathustra.core.bounds.newest": "zarathustra.core.bounded_dict",
    "zarathustra.core.bounds.reach": "zarathustra.core.ssrf",
    "zarathustra.core.canonical": "zarathustra.core.facts.canonical",
    "zarathustra.core.events": "zarathustra.core.facts.events",
    "zarathustra.core.explanations": "zarathustra.core.texts.explanations",
    "zarathustra.core.full_disk": "zarathustra.sqlite_errors",
    "zarathustra.core.handwritten": "zarathustra.core.texts.config_files",
    "zarathustra.core.messages": "zarathustra.core.facts.messages",
    "zarathustra.core.nesting": "zarathustra.core.texts.config_files",
    "zarathustra.core.newest": "zarathustra.core.bounded_dict",
    "zarathustra.core.offers": "zarathustra.core.facts.offers",
    "zarathustra.core.promotion_bets": "zarathustra.core.statistics.bets",
    "zarathustra.core.promotion_student": "zarathustra.core.statistics.student",
    "zarathustra.core.reach": "zarathustra.core.ssrf",
    "zarathustra.core.texts.handwritten": "zarathustra.core.texts.config_files",
    "zarathustra.core.texts.later": "zarathustra.core.texts.unknown_keys",
    "zarathustra.core.timeline": "zarathustra.core.facts.timeline",
    "zarathustra.duty": "zarathustra.operator",
    "zarathustra.duty.assessment": "zarathustra.operator.assessment",
    "zarathustra.duty.avs": "zarathustra.telemetry.avs_labels",
    "zarathustra.duty.block_shares": "zarathustra.runtime.rate_limits.per_block",
    "zarathustra.duty.blocks": "zarathustra.operator.chain_state.head",
    "zarathustra.duty.blocks.head": "zarathustra.operator.chain_state.head",
    "zarathustra.duty.blocks.moves": "zarathustra.operator.chain_state.task_updates",
    "zarathustra.duty.blocks.nodes": "zarathustra.runtime.rpc_nodes",
    "zarathustra.duty.blocks.seeds": "zarathustra.operator.chain_state.seeds",
    "zarathustra.duty.blocks.tasks": "zarathustra.operator.chain_state.announced_tasks",
    "zarathustra.duty.blocks.view": "zarathustra.operator.chain_state.view",
    "zarathustra.duty.earnings": "zarathustra.operator.status.earnings",
    "zarathustra.duty.evaluator_client": "zarathustra.operator.evaluator_client",
    "zarathustra.duty.moves": "zarathustra.operator.chain_state.task_updates",
    "zarathustra.duty.named_files": "zarathustra.operator.file_cache",
    "zarathustra.duty.nodes": "zarathustra.runtime.rpc_nodes",
    "zarathustra.duty.operator": "zarathustra.operator.wiring",
    "zarathustra.duty.room": "zarathustra.runtime.rate_limits.fair_semaphore",
    "zarathustra.duty.seat": "zarathustra.operator.status.membership",
    "zarathustra.duty.seeds": "zarathustra.operator.chain_state.seeds",
    "zarathustra.duty.service": "zarathustra.operator.service",
    "zarathustra.duty.signer_settings": "zarathustra.operator.signer_settings",
    "zarathustra.duty.stake": "zarathustra.operator.status.stake",
    "zarathustra.duty.standing": "zarathustra.operator.status",
    "zarathustra.duty.standing.avs": "zarathustra.telemetry.avs_labels",
    "zarathustra.duty.standing.earnings": "zarathustra.operator.status.earnings",
    "zarathustra.duty.standing.seat": "zarathustra.operator.status.membership",
    "zarathustra.duty.standing.stake": "zarathustra.operator.status.stake",
    "zarathustra.duty.tasks": "zarathustra.operator.chain_state.announced_tasks",
    "zarathustra.duty.view": "zarathustra.operator.chain_state.view",
    "zarathustra.duty.voting": "zarathustra.operator.voting",
    "zarathustra.exact.attention": "zarathustra.scoring.legacy_exact.attention",
    "zarathustra.formats.augmentation": "zarathustra.formats.evaluators.augmentation",
    "zarathustra.formats.costs": "zarathustra.formats.ops.costs",
    "zarathustra.formats.data_set": "zarathustra.formats.evaluators.data_set",
    "zarathustra.formats.elementwise": "zarathustra.formats.evaluators.elementwise",
    "zarathustra.formats.evaluator": "zarathustra.formats.evaluators.evaluator",
    "zarathustra.formats.evaluators.python_evaluator": "zarathustra.formats.python_evaluator",
    "zarathustra.formats.expression": "zarathustra.formats.evaluators.expression",
    "zarathustra.formats.functions": "zarathustra.formats.ops.functions",
    "zarathustra.formats.goals": "zarathustra.formats.evaluators.goals",
    "zarathustra.formats.layers": "zarathustra.formats.ops.layers",
    "zarathustra.formats.numbers": "zarathustra.formats.evaluators.numbers",
    "zarathustra.formats.operations": "zarathustra.formats.ops.operations",
    "zarathustra.formats.pinned": "zarathustra.formats",
    "zarathustra.formats.pinned.arithmetic": "zarathustra.formats.evaluators.legacy_arithmetic",
    "zarathustra.formats.pinned.prices": "zarathustra.formats.ops.legacy_torch_prices",
    "zarathustra.formats.prices": "zarathustra.formats.ops.prices",
    "zarathustra.formats.random_stream": "zarathustra.formats.evaluators.random_stream",
    "zarathustra.formats.token_stream": "zarathustra.formats.evaluators.token_stream",
    "zarathustra.runtime.body": "zarathustra.runtime.web.body",
    "zarathustra.runtime.candidate": "zarathustra.runtime.leader_election",
    "zarathustra.runtime.connector": "zarathustra.runtime.web.connector",
    "zarathustra.runtime.map_loop": "zarathustra.runtime.consumer_loop",
    "zarathustra.runtime.map_loop.bounds": "zarathustra.runtime.consumer_loop.bounds",
    "zarathustra.runtime.map_loop.handling": "zarathustra.runtime.consumer_loop.handling",
    "zarathustra.runtime.map_loop.lanes": "zarathustra.runtime.consumer_loop.lanes",
    "zarathustra.runtime.map_loop.letters": "zarathustra.runtime.rate_limits.dead_letters",
    "zarathustra.runtime.map_loop.loop": "zarathustra.runtime.consumer_loop.loop",
    "zarathustra.runtime.map_loop.observer": "zarathustra.runtime.consumer_loop.observer",
    "zarathustra.runtime.map_loop.routes": "zarathustra.runtime.consumer_loop.routes",
    "zarathustra.runtime.map_loop.service": "zarathustra.runtime.consumer_loop.service",
    "zarathustra.runtime.map_loop.telemetry": "zarathustra.runtime.consumer_loop.telemetry",
    "zarathustra.runtime.node_api": "zarathustra.runtime.web.node_api",
    "zarathustra.runtime.problems": "zarathustra.runtime.web.problems",
    "zarathustra.runtime.shares": "zarathustra.runtime.rate_limits.per_client",
    "zarathustra.runtime.together": "zarathustra.runtime.concurrency",
    "zarathustra.runtime.web.http": "zarathustra.runtime.http",
    "zarathustra.runtime.web.shares": "zarathustra.runtime.rate_limits.per_client",
    "zarathustra.runtime.web_api": "zarathustra.runtime.web.web_api",
    "zarathustra.sandbox.jail": "zarathustra.sandbox.isolation",
    "zarathustra.scoring.cuda_worker": "zarathustra.scoring.legacy_torch.cuda_worker",
    "zarathustra.scoring.desk": "zarathustra.scoring.dispatcher",
    "zarathustra.scoring.digest": "zarathustra.scoring.legacy_exact.digest",
    "zarathustra.scoring.engine": "zarathustra.scoring.legacy_torch.engine",
    "zarathustra.scoring.exact": "zarathustra.scoring.legacy_exact",
    "zarathustra.scoring.exact.digest": "zarathustra.scoring.legacy_exact.digest",
    "zarathustra.scoring.exact.graph": "zarathustra.scoring.legacy_exact.graph",
    "zarathustra.scoring.exact.ops": "zarathustra.scoring.legacy_exact.ops",
    "zarathustra.scoring.fault": "zarathustra.scoring.evaluation",
    "zarathustra.scoring.graph": "zarathustra.scoring.legacy_exact.graph",
    "zarathustra.scoring.ops": "zarathustra.scoring.legacy_exact.ops",
    "zarathustra.scoring.pinned": "zarathustra.scoring.legacy_torch",
    "zarathustra.scoring.pinned.cuda_worker": "zarathustra.scoring.legacy_torch.cuda_worker",
    "zarathustra.scoring.pinned.engine": "zarathustra.scoring.legacy_torch.engine",
    "zarathustra.scoring.pinned.rounds": "zarathustra.scoring.legacy_torch.rounds",
    "zarathustra.scoring.pinned.warmup": "zarathustra.scoring.legacy_torch.warmup",
    "zarathustra.scoring.pinned.worker": "zarathustra.scoring.legacy_torch.worker",
    "zarathustra.scoring.pins": "zarathustra.scoring.worker_environment",
    "zarathustra.scoring.warmup": "zarathustra.scoring.legacy_torch.warmup",
    "zarathustra.sdk.administrator": "zarathustra.sdk.operating.administrator",
    "zarathustra.sdk.advice": "zarathustra.sdk.trying.advice",
    "zarathustra.sdk.chances": "zarathustra.sdk.trying.chances",
    "zarathustra.sdk.contributing.drop_box": "zarathustra.sdk.upload_service",
    "zarathustra.sdk.contributing.pinning": "zarathustra.sdk.pinning",
    "zarathustra.sdk.contributing.pinning_hints": "zarathustra.sdk.pinning_hints",
    "zarathustra.sdk.contributor": "zarathustra.sdk.contributing.contributor",
    "zarathustra.sdk.credits": "zarathustra.sdk.reading.credits",
    "zarathustra.sdk.deployer": "zarathustra.sdk.operating.deployer",
    "zarathustra.sdk.disputes": "zarathustra.sdk.auditing.disputes",
    "zarathustra.sdk.documents": "zarathustra.sdk.project.documents",
    "zarathustra.sdk.drop_box": "zarathustra.sdk.upload_service",
    "zarathustra.sdk.entering": "zarathustra.sdk.contributing.entering",
    "zarathustra.sdk.entries": "zarathustra.sdk.contributing.entries",
    "zarathustra.sdk.folder": "zarathustra.sdk.owning.folder",
    "zarathustra.sdk.gates": "zarathustra.sdk.owning.gates",
    "zarathustra.sdk.initial": "zarathustra.sdk.project.initial",
    "zarathustra.sdk.key_folder": "zarathustra.sdk.operating.key_folder",
    "zarathustra.sdk.kit": "zarathustra.sdk.contributing.kit",
    "zarathustra.sdk.operators": "zarathustra.sdk.operating.operators",
    "zarathustra.sdk.owner": "zarathustra.sdk.owning.owner",
    "zarathustra.sdk.owning.documents": "zarathustra.sdk.project.documents",
    "zarathustra.sdk.owning.initial": "zarathustra.sdk.project.initial",
    "zarathustra.sdk.owning.kit": "zarathustra.sdk.contributing.kit",
    "zarathustra.sdk.owning.terms": "zarathustra.sdk.project.terms",
    "zarathustra.sdk.owning.texts": "zarathustra.sdk.creating.texts",
    "zarathustra.sdk.preflight": "zarathustra.sdk.trying.preflight",
    "zarathustra.sdk.probes": "zarathustra.sdk.trying.probes",
    "zarathustra.sdk.projects": "zarathustra.sdk.reading.projects",
    "zarathustra.sdk.rare_data": "zarathustra.sdk.trying.rare_data",
    "zarathustra.sdk.reading.disputes": "zarathustra.sdk.auditing.disputes",
    "zarathustra.sdk.reading.receipts": "zarathustra.sdk.auditing.receipts",
    "zarathustra.sdk.reading.verdicts": "zarathustra.sdk.auditing.verdicts",
    "zarathustra.sdk.recall": "zarathustra.sdk.trying.recall",
    "zarathustra.sdk.receipts": "zarathustra.sdk.auditing.receipts",
    "zarathustra.sdk.signed_reveals": "zarathustra.sdk.contributing.signed_reveals",
    "zarathustra.sdk.submissions": "zarathustra.sdk.reading.submissions",
    "zarathustra.sdk.tables.start": "zarathustra.sdk.creating.start",
    "zarathustra.sdk.terms": "zarathustra.sdk.project.terms",
    "zarathustra.sdk.texts": "zarathustra.sdk.creating.texts",
    "zarathustra.sdk.tickets": "zarathustra.sdk.contributing.tickets",
    "zarathustra.sdk.trials": "zarathustra.sdk.trying.trials",
    "zarathustra.sdk.verdicts": "zarathustra.sdk.auditing.verdicts",
    "zarathustra.sdk.vote_file": "zarathustra.sdk.operating.vote_file",
    "zarathustra.sdk.watch": "zarathustra.sdk.reading.watch",
    "zarathustra.store.durable": "zarathustra.durable",
}

# A function, class or constant that was renamed or left its module: "module.old_name" -> "module.new_name".
# If the module itself moved too, use its current path on the left.
RENAMED: Final[dict[str, str]] = {
    "services.portal.handlers.find_all": "services.portal.pages.home.find_all",
    "services.portal.handlers.ADDRESS": "services.portal.pages.home.ADDRESS",
    "services.portal.handlers.Find": "services.portal.pages.server.Find",
    "services.portal.handlers.find_leaders": "services.portal.pages.leaderboard.find_leaders",
    "services.portal.handlers.find_submissions": "services.portal.pages.leaderboard.find_submissions",
    "services.portal.handlers.find_submission": "services.portal.pages.submission.find_submission",
    "services.portal.handlers.find_operators": "services.portal.pages.network.find_operators",
    "services.portal.handlers.find_conduct": "services.portal.pages.network.find_conduct",
    "services.portal.pages.formatting.tell_verdict": "services.portal.pages.verdict.tell_verdict",
    "zarathustra.scoring.worker.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
    "services.aggregator.early_records.Patience": "services.aggregator.early_records.EarlyRecordPolicy",
    "zarathustra.chain.sealing.Backing": "zarathustra.chain.restaking.backings.Backing",
    "zarathustra.cli.contributor.session.Desk": "zarathustra.cli.contributor.session.Session",
    "zarathustra.core.bounded_dict.Newest": "zarathustra.core.bounded_dict.BoundedDict",
    "zarathustra.operator.chain_state.task_updates.ChainMovesReader": (
        "zarathustra.operator.chain_state.task_updates.ChainUpdatesReader"
    ),
    "zarathustra.operator.chain_state.task_updates.MovesReader": (
        "zarathustra.operator.chain_state.task_updates.UpdatesReader"
    ),
    "zarathustra.operator.chain_state.task_updates.TaskMoves": (
        "zarathustra.operator.chain_state.task_updates.TaskUpdates"
    ),
    "zarathustra.operator.file_cache.NamedFiles": "zarathustra.operator.file_cache.FileCache",
    "zarathustra.operator.service.DutySettings": "zarathustra.operator.service.TaskServiceSettings",
    "zarathustra.operator.service.build_duty_jobs": "zarathustra.operator.service.build_task_jobs",
    "zarathustra.operator.service.build_duty_loop": "zarathustra.operator.service.build_task_loop",
    "zarathustra.operator.status.membership.tell_seat": "zarathustra.operator.status.membership.log_membership",
    "zarathustra.runtime.concurrency.do_together": "zarathustra.runtime.concurrency.run_concurrently",
    "zarathustra.runtime.consumer_loop.bounds.MapLoopSettings": (
        "zarathustra.runtime.consumer_loop.bounds.ConsumerLoopSettings"
    ),
    "zarathustra.runtime.consumer_loop.loop.MapLoop": "zarathustra.runtime.consumer_loop.loop.ConsumerLoop",
    "zarathustra.runtime.consumer_loop.service.build_map_loop": (
        "zarathustra.runtime.consumer_loop.service.build_consumer_loop"
    ),
    "zarathustra.runtime.rate_limits.dead_letters.LetterQuota": (
        "zarathustra.runtime.rate_limits.dead_letters.DeadLetterQuota"
    ),
    "zarathustra.runtime.rate_limits.fair_semaphore.SharedRoom": (
        "zarathustra.runtime.rate_limits.fair_semaphore.FairSemaphore"
    ),
    "zarathustra.runtime.rate_limits.per_block.BlockShares": (
        "zarathustra.runtime.rate_limits.per_block.PerBlockLimiter"
    ),
    "zarathustra.runtime.rate_limits.per_client.Places": (
        "zarathustra.runtime.rate_limits.per_client.ConcurrencyLimiter"
    ),
    "zarathustra.runtime.rate_limits.per_client.Shares": "zarathustra.runtime.rate_limits.per_client.RateLimiter",
    "zarathustra.scoring.dispatcher.Desk": "zarathustra.scoring.dispatcher.Dispatcher",
}

_MODULES_WITH_OLD_NAMES: Final = frozenset(old.rpartition(".")[0] for old in RENAMED)
_OLD_PARENTS: Final = frozenset(old.rpartition(".")[0] for old in MOVED)


def keep_old_names() -> None:
    """Install the import hooks that make the paths and names in the tables work."""
    sys.meta_path.insert(0, _AliasFinder())  # first, or a module of a moved package would be loaded a second time
    sys.path_hooks.append(_AliasLister)


def look_into(module: str) -> Callable[[str], Any]:
    """Return a package's `__getattr__`, which looks up missing attributes in `module`.

    This keeps old imports working after a single module was split into a package.
    """
    return lambda name: getattr(import_module(module), name)


class _AliasFinder(MetaPathFinder, Loader):
    """Import hook that resolves the old paths in `MOVED`, and adds the old names in `RENAMED` to their modules."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if fullname in MOVED:
            return ModuleSpec(fullname, self)
        spec = PathFinder.find_spec(fullname, path) if fullname in _MODULES_WITH_OLD_NAMES else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _RenamingLoader(fullname, spec.loader.path)
        return spec

    def exec_module(self, module: ModuleType) -> None:
        _warn(module.__name__, MOVED[module.__name__])
        if module.__name__ in _OLD_PARENTS:
            # A stand-in keeps the old name, which Python uses to resolve `from old_package import old_module`.
            vars(module).update(__path__=[], __getattr__=look_into(MOVED[module.__name__]))
        else:
            sys.modules[module.__name__] = import_module(MOVED[module.__name__])


class _RenamingLoader(SourceFileLoader):
    """Loader that gives a module a `__getattr__` for its old names."""

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = partial(_get_renamed, module.__name__)
        super().exec_module(module)


class _AliasLister:
    """Import path hook that makes `pkgutil` list a package's deprecated module names, which have no files.

    A package enables the hook by adding its own dotted name to its `__path__`.
    """

    def __init__(self, package: str) -> None:
        self._names = [old.rpartition(".")[2] for old in MOVED if old.rpartition(".")[0] == package]
        if not self._names:
            raise ImportError(package)  # how a path hook declines a path

    def find_spec(self, fullname: str, target: ModuleType | None = None) -> None:
        """Find nothing: `_AliasFinder` imports these modules."""

    def iter_modules(self, prefix: str) -> Iterator[tuple[str, bool]]:
        return ((prefix + name, False) for name in self._names)


def _get_renamed(module: str, name: str) -> Any:
    new = RENAMED.get(f"{module}.{name}")
    if new is None:
        raise AttributeError(f"module {module!r} has no attribute {name!r}")
    _warn(f"{module}.{name}", new)
    new_module, _, new_name = new.rpartition(".")
    return getattr(import_module(new_module), new_name)


def _warn(old: str, new: str) -> None:
    """Emit a `DeprecationWarning` at the first caller outside this module and `importlib`."""
    frame: FrameType | None = sys._getframe()
    level = 1
    while frame and frame.f_globals.get("__name__") in (__name__, "importlib", "importlib._bootstrap"):
        level += "_bootstrap" not in frame.f_code.co_filename  # `warn` skips those frames by itself
        frame = frame.f_back
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=level)
