"""Builds and starts the validator service, with a local or remote signer."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from services.validator.handlers import Ports, Validator
from services.validator.settings import Settings
from services.validator.web_api import build_routes
from zarathustra.chain.market import MarketReader
from zarathustra.chain.port import TaskReader
from zarathustra.core.digests import Domain
from zarathustra.core.reasons import Reason
from zarathustra.core.types import BlsPublicKey, Topic
from zarathustra.operator.chain_state.task_updates import ChainUpdatesReader, TaskUpdates
from zarathustra.operator.chain_state.view import ChainView
from zarathustra.operator.input_store import InputStore
from zarathustra.operator.service import Parts, Role, build_task_jobs, build_task_loop, run_role
from zarathustra.operator.status.membership import log_membership
from zarathustra.operator.status.stake import watch_stake
from zarathustra.operator.voting import SharedSigner, open_voting_key, run_in_terms
from zarathustra.operator.wiring import load_operator_key
from zarathustra.runtime.consumer_loop.routes import Route, Routes, no_lane
from zarathustra.runtime.consumer_loop.service import RunLoop
from zarathustra.runtime.lifecycle import Job, Runtime
from zarathustra.runtime.probes import Probe
from zarathustra.runtime.stopping import cancel_on_stop
from zarathustra.runtime.web.web_api import serve_web_api
from zarathustra.signing.remote import RemoteSigner
from zarathustra.signing.signer import EcdsaSigner, LocalSigner, Signer
from zarathustra.telemetry.log import Logger

# A short drain is enough: the next start repeats an interrupted evaluation, and finds any signed vote in the
# slashing-protection database.
DRAIN_SECONDS = 3.0


async def start(settings: Settings, runtime: Runtime) -> None:
    """Run the validator until it is stopped."""
    await run_role(ROLE, settings, runtime)


@contextmanager
def open_signer(settings: Settings, domain: Domain) -> Iterator[LocalSigner | RemoteSigner]:
    """Open the validator's signer: a local one with the voting key, or a client of the remote signers."""
    signing_key = load_operator_key(settings)
    if settings.voting_key is None:
        records = EcdsaSigner(signing_key, domain)
        yield RemoteSigner(records, domain, settings.signer_urls, settings.certificates)
    else:
        with open_voting_key(settings.voting_key, signing_key, domain) as signer:
            yield signer


def build_jobs(
    settings: Settings, runtime: Runtime, parts: Parts, signer: LocalSigner | RemoteSigner
) -> dict[str, Job]:
    """Build the validator's jobs on open clients.

    With a remote signer, all replicas share the proposals and vote. With a local key, only the elected leader votes.
    """
    if isinstance(signer, RemoteSigner):
        probes = {**parts.probes, "signer": build_signer_probe(signer, parts.chain.reader, runtime.log)}
        return build_jobs_with(settings, runtime, replace(parts, probes=probes), signer)
    candidate = parts.bus.candidate
    shared = SharedSigner(signer, candidate.lease)
    hold = partial(run_in_terms, shared, candidate, "validator")
    return build_jobs_with(settings, runtime, parts, shared, hold=hold)


def build_jobs_with(
    settings: Settings,
    runtime: Runtime,
    parts: Parts,
    signer: Signer,
    *,
    hold: Callable[[RunLoop], Awaitable[None]] | None = None,
) -> dict[str, Job]:
    """Build the validator's background jobs around a given local or remote signer.

    If `hold` is given, it wraps the Kafka consumer loop, and runs it only while this replica is allowed to vote.
    """
    chain = parts.chain
    validator = Validator(
        Ports(
            view=ChainView(chain.reader, chain.clock, parts.seeds),
            moves=TaskUpdates(ChainUpdatesReader(chain.rpc, chain.deployment), chain.clock),
            clock=chain.clock,
            seeds=parts.seeds,
            assess=parts.assess,
            artefacts=parts.artefacts,
            inputs=InputStore(parts.writer, MarketReader(chain.rpc, chain.deployment), chain.deployment.chain_id),
            signer=signer,
            domain=chain.domain,
            get_time_ms=runtime.now_ms,
            takes_unfinished=chain.deployment.release.takes_unfinished,
        ),
        runtime.metrics,
    )
    routes: Routes = {
        Topic.EVALUATIONS: Route(validator.on_evaluation, no_lane, has_foreign_writers=True),
        Topic.ATTESTATIONS: Route(validator.on_attestation, no_lane, has_foreign_writers=True),
    }
    run_loop = build_task_loop(settings, runtime, parts, routes, drain_seconds=DRAIN_SECONDS)
    jobs = build_task_jobs(runtime, parts)
    jobs["map-loop"] = lambda: run_loop(runtime.stop) if hold is None else hold(run_loop)
    jobs["foreign-votes"] = partial(cancel_on_stop, partial(validator.foreign_votes.watch, runtime), runtime.stop)
    jobs["stake"] = partial(watch_stake, chain, signer.operator_id, runtime, is_lifetime=settings.lifetime_metrics)
    if settings.web_api_listen is not None:
        jobs["web-api"] = partial(serve_web_api, build_routes(validator.judge), runtime, settings.web_api_listen)
    return jobs


def build_signer_probe(signer: RemoteSigner, reader: TaskReader, log: Logger) -> Probe:
    """Build a health check of the remote signer, which also logs once whether its key is in the operator set."""
    told: set[BlsPublicKey] = set()

    async def ask() -> None:
        voting_key = await signer.fetch_public_key()
        if voting_key not in told:
            await log_membership(reader, signer.operator_id, log, voting_key=voting_key)
            told.add(voting_key)

    return Probe(ask, Reason.SIGNER_UNREACHABLE)


ROLE = Role("validator", (Topic.EVALUATIONS, Topic.ATTESTATIONS), open_signer, build_jobs)
