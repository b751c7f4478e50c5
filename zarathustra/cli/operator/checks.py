"""The health checks of `operator doctor`. Each returns a short status, or raises an error that names the problem.

The Kafka and Prometheus clients are optional dependencies, so only the checks that use them import them.
"""

import asyncio
import shutil
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence, Set
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.chain.awaited_keys import KeylessWins
from zarathustra.chain.calls import fetch_head
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.wiring import validate_deployment
from zarathustra.chain.events.logs import LogFilter, scan_spans
from zarathustra.chain.events.search import EventSearch
from zarathustra.chain.gas_budget import LOW_TASKS, MIN_TASKS, fetch_gas_prices
from zarathustra.chain.nodes.answers import HistoryPruned, Refused
from zarathustra.chain.nodes.rpc import WRONG_CHAIN, HttpRpc
from zarathustra.chain.operator_keys import OperatorKeysReader
from zarathustra.chain.standing import Standing, fetch_standing
from zarathustra.chain.stored import OperatorStatus
from zarathustra.cli.operator.restaking import describe_restaking
from zarathustra.core.errors import Invalid, Retry, ZarathustraError
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.gas_costs import CERTIFICATE, KEEPER_CALL, format_gas_price
from zarathustra.core.project import FIRST_MARKET
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber, OperatorId
from zarathustra.formats.architecture import CPU
from zarathustra.formats.engines import find_engine
from zarathustra.formats.sealed_model import derive_operator_key
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.gateways.directory import Peer, exceeds_a_third
from zarathustra.operator.evaluator_client import EvaluatorClient
from zarathustra.operator.status.votes import LOOKBACK_BLOCKS, count_missed, fetch_counted_votes, is_losing_votes
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile
from zarathustra.sdk.operators.gateway import fetch_gateway_url, probe_gateway
from zarathustra.sdk.operators.key_folder import KeyFolder
from zarathustra.sdk.operators.restaking import fetch_restaking
from zarathustra.sdk.operators.transactions import fetch_operator_set_entry
from zarathustra.store.endpoints import list_endpoints
from zarathustra.store.fetch import Fetcher

MAX_HEAD_SECONDS: Final = 300  # same as the services' MAX_HEAD_SECONDS
MAX_AHEAD_SECONDS: Final = 120  # deadlines count blocks; only logins and TLS certificates need the clock
MIN_FREE_BYTES: Final = 1 << 30  # room for years of votes, and the aggregator's table
MAX_KEYLESS_BLOCKS: Final = 300  # as for the alert WinnerKeyMissing; 100 keepers take 200 blocks for their turns
OLD_BLOCKS: Final = 20_000  # twice what `reth --full` keeps, and less than most projects last
ANSWER_SECONDS: Final = 10.0
BASES_SECONDS: Final = 300.0  # an evaluator that has just started first hashes their files
GAS_PER_TASK: Final = {"signing": CERTIFICATE, "keeper": KEEPER_CALL}  # in the order of `KeyFolder.gas_accounts`
RECENTLY: Final = f"in the last {LOOKBACK_BLOCKS:,} blocks"
PRIVATE: Final = "not checked, because PEER_NETWORKS is set"

RESTORE_KEYS: Final = (
    "Check that you named your key folder. Its files need mode 600 and the same password. "
    "If one is lost, restore it from a backup."
)
CORRECT_KAFKA: Final = "Start your broker, or correct KAFKA_BOOTSTRAP_SERVERS and the other KAFKA_… variables."
CORRECT_NODE: Final = "Correct ETH_RPC_URLS, or rpc_urls in the network file."
REPLACE_NODE: Final = "Put a node that keeps those logs into ETH_RPC_URLS, or rpc_urls in the network file."
NOT_CHECKED: Final = "This check could not run. Fix the other problems first, and run this command again."
# Any check that reads the chain can meet these failures, which say nothing about what it checks.
NODE_CURES: Final = {
    Reason.RATE_LIMITED: "Run this command again in a minute. If it keeps failing, check your RPC plan's quota.",
    Reason.RPC_TIMEOUT: "Run this command again. If your RPC node stays slow, check its load, or use another one.",
    Reason.RPC_UNREACHABLE: "Start your RPC node, or correct ETH_RPC_URLS or rpc_urls in the network file.",
    Reason.RPC_ERROR: "Check that your RPC node is running and in sync, and that it accepts your URL and API key.",
    Reason.STALE_HEAD: "Wait until the node has caught up, or correct rpc_urls in the network file.",
}


class BrokenPrerequisite(Invalid):
    """A check has failed on something that another check covers, such as the key folder. `cure` is that check's."""

    def __init__(self, error: Invalid, cure: str) -> None:
        super().__init__(error.reason, error.message, **error.details)
        self.cure = cure


class CheckSkipped(Exception):  # noqa: N818 - it is no error
    """A check cannot run with these settings, so it has neither passed nor failed. The message says why."""


@contextmanager
def _prerequisite(cure: str) -> Iterator[None]:
    try:
        yield
    except Invalid as error:
        raise BrokenPrerequisite(error, cure) from error


@dataclass(frozen=True)
class Setup:
    """The configuration to check: the keys, network and settings that the operator's services would use."""

    keys: KeyFolder
    network: NetworkFile
    reader: Reader
    bus: BusAccess
    evaluator_url: str
    formats: tuple[str, ...] = ()
    ipfs_api_url: str = ""
    has_gateway: bool = False
    has_private_peers: bool = False  # as on a test network; this command connects only to public addresses
    service_urls: tuple[str, ...] = ()
    bases: tuple[str, ...] = ()

    @property
    def store_url(self) -> str:
        return self.network.ipfs_api_url or self.ipfs_api_url

    @property
    def operator_id(self) -> OperatorId:
        with _prerequisite(RESTORE_KEYS):
            return self.keys.operator_id

    async def fetch_standing(self) -> Standing:
        return await fetch_standing(self.reader.rpc, self.reader.deployment, self.operator_id)


@dataclass(frozen=True)
class Check:
    """A named health check. `run` raises Invalid or Retry on failure, and `cure` tells the user how to fix it.

    A check that depends on something else lists the `reasons` of its own failures. Others get the advice `otherwise`.
    """

    name: str
    run: Callable[[Setup], Awaitable[str]]
    cure: str
    reasons: tuple[Reason, ...] | None = None
    otherwise: str = NOT_CHECKED

    def advise(self, error: ZarathustraError) -> str:
        """Return the advice for this check's failure, whose cause may be the RPC node or the key folder instead."""
        if isinstance(error, BrokenPrerequisite):
            return error.cure
        if cure := _find_node_cure(error):
            return cure
        return self.cure if self.reasons is None or error.reason in self.reasons else self.otherwise


def _find_node_cure(error: ZarathustraError) -> str | None:
    if isinstance(error, HistoryPruned):
        return REPLACE_NODE
    if error.message == WRONG_CHAIN:
        return CORRECT_NODE
    is_refused = isinstance(error, Refused)  # its reason can be LOW_BALANCE, although no account of ours is involved
    return NODE_CURES.get(Reason.RPC_ERROR if is_refused else error.reason)


async def check_keys(setup: Setup) -> str:
    setup.keys.validate()
    return format_address(Address(setup.operator_id))


async def check_nodes(setup: Setup) -> str:
    """Check each RPC node separately, because failover would hide a broken one."""
    heads = []
    for url in setup.network.rpc_urls:
        async with HttpRpc([url], chain_id=setup.network.record.chain_id) as rpc:
            await validate_deployment(rpc, setup.network.record)
            head = await fetch_head(rpc)
        age = int(time.time()) - head.timestamp_s
        if age > MAX_HEAD_SECONDS:
            raise Retry(Reason.STALE_HEAD, "the newest block is old", block=head.number, seconds=age)
        heads.append(f"{head.number} ({max(0, age)} s old)")
    return f"chain {setup.network.record.chain_id}, at block {', '.join(heads)}"


async def check_markets(setup: Setup) -> str:
    if missing := await setup.reader.market.fetch_unlisted_markets():
        raise Invalid(Reason.UNKNOWN_MARKET, f"the deployment file lacks market {', '.join(map(str, missing))}")
    markets = ", ".join(f"market {number}" for number in setup.reader.deployment.markets)
    return f"none is missing from the deployment file ({markets})"


async def check_logs(setup: Setup) -> str:
    """Check that a node has the logs that name a project's files, for today's projects and for those that get old."""
    reader = setup.reader
    head = (await fetch_head(reader.rpc)).number
    oldest = BlockNumber(min(head, max(reader.deployment.deployed_at, head - OLD_BLOCKS)))
    market = reader.deployment.markets[FIRST_MARKET]
    creations = LogFilter((market.address,), (market.abi.get_event("ProjectCreated").hash,))
    await anext(scan_spans(reader.rpc, creations, oldest, oldest))
    if unfinished := await reader.market.fetch_unfinished_ids():
        oldest = min(oldest, (await reader.market.fetch_project(unfinished[0])).created_at)
    return f"the node has those of block {oldest:,}"


async def check_clock(setup: Setup) -> str:
    """Check that the local clock is not behind the newest block's timestamp."""
    ahead = (await fetch_head(setup.reader.rpc)).timestamp_s - time.time()
    if ahead > MAX_AHEAD_SECONDS:
        raise Invalid(Reason.WRONG_CLOCK, "the clock is behind the chain", seconds=round(ahead, 1))
    return "not behind the chain"


async def check_registration(setup: Setup) -> str:
    status = (await setup.fetch_standing()).record.status
    if status is not OperatorStatus.ACTIVE:
        raise Invalid(Reason.NOT_ACTIVE, "the operator is not active", status=status.name)
    return status.name


async def check_stake(setup: Setup) -> str:
    parameters = setup.network.record.parameters
    stake = (await setup.fetch_standing()).record.stake
    if stake < parameters.min_stake:
        raise Invalid(Reason.LOW_BALANCE, "the stake is below the minimum", stake=stake, minimum=parameters.min_stake)
    return (await setup.reader.tokens.fetch(parameters.stake_token)).format(stake)


async def check_restaking(setup: Setup) -> str:
    restaking = await fetch_restaking(setup.reader, (await setup.fetch_standing()).operator)
    if restaking and (problems := restaking.list_problems()):
        raise Invalid(Reason.NOT_ACTIVE, ". ".join(problems))
    parameters = setup.network.record.parameters
    rows = describe_restaking(restaking, parameters, await setup.reader.tokens.fetch(parameters.stake_token))
    return f"{rows['restaked']}; votes: {rows['restaked votes']}" if rows else "not used"


async def check_seat(setup: Setup) -> str:
    standing = await setup.fetch_standing()
    seat = await fetch_operator_set_entry(setup.reader, standing)
    if seat is None:
        raise Invalid(Reason.NOT_ACTIVE, "the operator is not in the newest sealed set", version=standing.set_version)
    if seat.operator_id != setup.operator_id:
        signing_address = format_address(Address(seat.operator_id))
        raise Invalid(Reason.NOT_ACTIVE, "the sealed set has a different signing key", signing_address=signing_address)
    with _prerequisite(RESTORE_KEYS):
        voting_key = setup.keys.voting_key
    if seat.public_key != voting_key:
        raise Invalid(Reason.BAD_KEY, "the sealed set has a different voting key", public_key=seat.public_key.hex())
    return f"version {standing.set_version}, slot {seat.slot}"


async def check_operator_key(setup: Setup) -> str:
    """Check that contributors can seal models for this operator, and describe the other operators' keys."""
    if setup.reader.deployment.operator_keys is None:
        return "not used: no market of this network seals models"
    keys = OperatorKeysReader(setup.reader.rpc, setup.reader.deployment)
    if (published := await keys.fetch_key(setup.operator_id)) is None:
        raise Invalid(Reason.NOT_RECIPIENT, "your key for sealed models is not published, so you abstain on them")
    with _prerequisite(RESTORE_KEYS):
        own = derive_operator_key(setup.keys.load_signing_key().reveal())
    if published != own.public:
        error = Invalid(Reason.BAD_KEY, "another key for sealed models is published for your signing address")
        raise BrokenPrerequisite(error, "A published key cannot be changed. Run `zarathustra operator rotate`.")
    roster = await keys.fetch_roster()
    text = f"published; {len(roster.keys)} of {len(roster.operators.operators)} operators have one"
    return text if roster.has_quorum() else f"{text}, which is too little stake for anybody to submit a sealed model"


async def check_winner_keys(setup: Setup) -> str:
    wins = await KeylessWins(setup.reader.rpc, setup.reader.deployment).fetch_all()
    oldest = min(wins, key=lambda win: win.won_at, default=None)
    if oldest is not None and (waited := oldest.read_at - oldest.won_at) > MAX_KEYLESS_BLOCKS:
        winner = f"submission {oldest.index} of project {oldest.project_id}"
        raise Retry(Reason.NO_KEY, f"{winner} won {waited} blocks ago, and nobody has published its key")
    return "none is overdue"


async def check_slashes(setup: Setup) -> str:
    standing, search = await setup.fetch_standing(), EventSearch(setup.reader.rpc, setup.reader.deployment)
    if await search.is_slashed(standing.operator, standing.block - LOOKBACK_BLOCKS):
        raise Invalid(Reason.NOT_EARNING, f"the operator was slashed {RECENTLY}")
    return f"none {RECENTLY}"


async def check_votes(setup: Setup) -> str:
    reader, head = setup.reader, await setup.reader.tasks.fetch_block_number()
    search = EventSearch(reader.rpc, reader.deployment)
    votes = await fetch_counted_votes(reader.tasks, search, setup.operator_id, head - LOOKBACK_BLOCKS, head)
    if is_losing_votes(votes):
        raise Invalid(Reason.NOT_EARNING, f"the last {count_missed(votes)} tasks settled without your vote")
    return f"{sum(votes)} of the last {len(votes)} counted" if votes else f"no task of yours settled {RECENTLY}"


async def check_backlog(setup: Setup) -> str:
    """Describe the open tasks. An old one is no failure, because anyone can open a task that operators decline."""
    reader = setup.reader.tasks
    if not (tasks := await reader.fetch_open_tasks()):
        return "no open task"
    waited = await reader.fetch_block_number() - (await reader.fetch_stored_task(tasks[0])).seed_block
    return f"{len(tasks)} open; the oldest task has waited {max(0, waited)} blocks"


async def check_gas(setup: Setup) -> str:
    prices, texts = await fetch_gas_prices(setup.reader.rpc), []
    price = format_gas_price(prices.price)
    with _prerequisite(RESTORE_KEYS):
        accounts = setup.keys.gas_accounts
    for account, (role, use) in zip(accounts, GAS_PER_TASK.items(), strict=False):
        balance = await setup.reader.market.fetch_balance(account)
        if (tasks := prices.count_affordable(balance, use)) < MIN_TASKS:
            why = f"at {price}, the {role} account can pay for {tasks} of a competition's {MIN_TASKS} tasks"
            raise Invalid(Reason.LOW_BALANCE, why, account=format_address(account), balance=format_ether(balance))
        texts.append(f"{role} {tasks:,} tasks{' (low)' if tasks < LOW_TASKS else ''}")
    return f"{', '.join(texts)}, at {price}"


async def check_services(setup: Setup) -> str:
    if not setup.service_urls:
        raise CheckSkipped("not checked, because SERVICE_URLS is not set")
    from zarathustra.cli.operator.service_metrics import fetch_metrics

    scrapes = zip(setup.service_urls, await asyncio.gather(*map(fetch_metrics, setup.service_urls)), strict=True)
    if problems := [f"{url} {problem}" for url, metrics in scrapes for problem in metrics.list_problems()]:
        raise Retry(Reason.NOT_EARNING, "; ".join(problems))
    return f"{len(setup.service_urls)} ready: {', '.join(setup.service_urls)}"


async def check_kafka(setup: Setup) -> str:
    from zarathustra.bus.kafka.admin import fetch_broker_count

    count = await fetch_broker_count(setup.bus)
    return "1 broker" if count == 1 else f"{count} brokers"


async def check_topics(setup: Setup) -> str:
    from zarathustra.bus.kafka.admin import fetch_missing_topics
    from zarathustra.bus.kafka.grants import list_operator_topics
    from zarathustra.bus.topics import load_catalogue

    needed = list_operator_topics(load_catalogue(), setup.operator_id)
    with _prerequisite(CORRECT_KAFKA):
        missing = await fetch_missing_topics(setup.bus, needed)
    if missing:
        raise Invalid(Reason.BAD_SETTING, "topics are missing", count=len(missing), first=missing[0])
    return "all exist"


async def check_store(setup: Setup) -> str:
    if not setup.store_url:
        raise Invalid(Reason.BAD_SETTING, "neither IPFS_API_URL nor the network file names your store")
    async with Fetcher(list_endpoints(setup.store_url)) as fetcher:
        await fetcher.probe()
    return setup.store_url


async def check_gateway(setup: Setup) -> str:
    """Check the published gateway from outside. An operator on a shared cluster needs none."""
    if setup.reader.deployment.gateways is None:
        return "not used: this network has no Gateways contract, so its operators share one Kafka cluster"
    if url := await fetch_gateway_url(setup.reader, setup.operator_id):
        if setup.has_private_peers:
            raise CheckSkipped(f"{url}, {PRIVATE}")
        await probe_gateway(setup.reader, setup.operator_id, url)
        return url
    if setup.has_gateway:
        raise Invalid(Reason.BAD_SETTING, "you have published no gateway, so other operators cannot read your votes")
    return "not used"


async def check_peers(setup: Setup) -> str:
    """Check that this machine reaches the gateways of a quorum. Operators without a URL may share our cluster."""
    pool = await setup.reader.find_gateways()
    if pool is None:
        return "not used"
    if setup.has_private_peers:
        return await check_private_peers(setup.service_urls)
    directory = await pool.fetch_directory()
    peers = directory.without([setup.operator_id]).peers

    async def fetch_lost_stake(peer: Peer) -> int:
        try:
            return peer.stake - (await pool.client.verify(peer)).stake
        except Retry:
            return peer.stake

    lost = await asyncio.gather(*map(fetch_lost_stake, peers))
    failing = [peer.url for peer, stake in zip(peers, lost, strict=True) if stake]
    return _report_peers(len(peers), failing, lacks_quorum=exceeds_a_third(sum(lost), directory.total_stake))


async def check_private_peers(service_urls: Sequence[str]) -> str:
    """Ask the operator's own gateway which peers it reaches, because this command does not connect to private ones."""
    from zarathustra.cli.operator.service_metrics import fetch_metrics

    for metrics in await asyncio.gather(*map(fetch_metrics, service_urls)):
        if peers := metrics.peers:
            failing = [url for url, is_up in peers.items() if not is_up]
            return _report_peers(len(peers), failing, lacks_quorum=not metrics.reaches_quorum)
    raise CheckSkipped(PRIVATE)


def _report_peers(count: int, failing: Sequence[str], *, lacks_quorum: bool) -> str:
    if failing and lacks_quorum:
        why = "gateways with more than a third of the stake do not answer"
        raise Retry(Reason.GATEWAY_FAILED, why, count=len(failing), first=failing[0])
    return f"{count - len(failing)} of {count} other gateways answer"


async def check_evaluator(setup: Setup) -> str:
    async with EvaluatorClient(setup.evaluator_url, timeout_seconds=ANSWER_SECONDS) as evaluator:
        await evaluator.probe()
        engines = await evaluator.fetch_engines()
    validate_engines(engines, needed={*setup.network.engines, *PROCESSOR_ENGINES})
    return f"{setup.evaluator_url}, {', '.join(sorted(engines))}"


def validate_engines(offered: Set[str], *, needed: Set[str]) -> None:
    """Raise Invalid if the evaluator service lacks a required scoring engine, and say what each missing one needs."""
    causes = {engine: _explain_missing_engine(engine, offered) for engine in sorted(needed - offered)}
    if causes:
        reason, _ = next(iter(causes.values()))
        text = "; ".join(f"`{engine}` needs {what}" for engine, (_, what) in causes.items())
        raise Invalid(reason, f"the evaluator lacks engines that this network uses: {text}")


def _explain_missing_engine(name: str, offered: Set[str]) -> tuple[Reason, str]:
    if (engine := find_engine(name)) is None:
        return Reason.BAD_FORMAT, "a newer release"
    if not engine.is_bit_exact and CPU not in offered:
        return Reason.NO_TORCH, "torch, which the image zarathustra-evaluator and the extra `evaluation` have"
    if engine.needs_gpu:
        return Reason.NO_GPU, "a GPU and CUDA=true"
    if engine.is_large and name.removesuffix("-large") in offered:
        return Reason.TOO_LARGE, "LARGE=true"
    if not engine.is_legacy:
        return Reason.BAD_FORMAT, "a CPU with AVX2 or NEON"
    return Reason.BAD_FORMAT, "a newer release"


async def check_bases(setup: Setup) -> str:
    needed = tuple(dict.fromkeys((*setup.network.bases, *setup.bases)))
    if not needed:
        return "none needed"
    async with EvaluatorClient(setup.evaluator_url, timeout_seconds=BASES_SECONDS) as evaluator:
        ready, max_tflop = await evaluator.fetch_bases(), await evaluator.fetch_max_tflop()
    if missing := [name for name in needed if name not in ready]:
        raise Invalid(Reason.BASE_UNAVAILABLE, f"the evaluator lacks {' and '.join(missing)}, or has a damaged copy")
    if max_tflop < (wanted := setup.network.max_tflop):
        why = f"the evaluator's MAX_TFLOP is {max_tflop:,}, so it would abstain on the network's larger projects"
        raise Invalid(Reason.TOO_LARGE, f"{why}: set MAX_TFLOP={wanted}, and restart it")
    return ", ".join(name.partition("@")[0] for name in needed)


async def check_formats(setup: Setup) -> str:
    required = setup.network.network.required_formats
    if missing := [name for name in required if name not in (setup.formats or KNOWN_FORMATS)]:
        why = f"your performer would skip projects that need {' or '.join(missing)}"
        raise Invalid(Reason.NOT_ENABLED, f"{why}: add {','.join(missing)} to FORMATS")
    return ", ".join(required) or "none needed"


async def check_disk(setup: Setup) -> str:
    free = shutil.disk_usage(setup.keys.path).free
    if free < MIN_FREE_BYTES:
        raise Invalid(Reason.DISK_FULL, "the disk is nearly full", free_bytes=free, needed_bytes=MIN_FREE_BYTES)
    return f"{free >> 30} GiB free"


CHECKS: Final = (
    Check("keys", check_keys, RESTORE_KEYS),
    Check(
        "nodes",
        check_nodes,
        "Get the network's current file. If you have it, use another RPC node.",
        (Reason.WRONG_DEPLOYMENT,),
        CORRECT_NODE,
    ),
    Check(
        "markets",
        check_markets,
        "Get the network's current file, and restart every service with it.",
        (Reason.UNKNOWN_MARKET,),
    ),
    Check("logs", check_logs, REPLACE_NODE, (Reason.RPC_ERROR,)),
    Check("clock", check_clock, "Synchronize the clock, for example with chrony.", (Reason.WRONG_CLOCK,)),
    Check(
        "registration",
        check_registration,
        "Run `zarathustra operator register`, or `unjail` if it is jailed.",
        (Reason.NOT_ACTIVE,),
    ),
    Check("stake", check_stake, "Run `zarathustra operator top-up`.", (Reason.LOW_BALANCE,)),
    Check("restaking", check_restaking, "See docs/guides/restaking.md.", (Reason.NOT_ACTIVE,)),
    Check(
        "sealed set",
        check_seat,
        "Run `zarathustra operator seal` when the activation delay and the epoch are over.",
        (Reason.NOT_ACTIVE, Reason.BAD_KEY),
    ),
    Check(
        "operator key",
        check_operator_key,
        "Start your services with the network's current file, or run `zarathustra operator publish-key`.",
        (Reason.NOT_RECIPIENT,),
    ),
    Check("gas", check_gas, "Run `zarathustra operator fund`, or send ETH to the account.", (Reason.LOW_BALANCE,)),
    Check("kafka", check_kafka, CORRECT_KAFKA),
    Check(
        "topics",
        check_topics,
        "Run `zarathustra topics --operator` with the same folder.",
        (Reason.BAD_SETTING,),
        CORRECT_KAFKA,
    ),
    Check("store", check_store, "Start your store, or correct IPFS_API_URL or ipfs_api_url in the network file."),
    Check(
        "gateway",
        check_gateway,
        "Start the gateway and its proxy, and run `zarathustra operator set-gateway`.",
        (Reason.BAD_SETTING, Reason.BAD_ARGUMENT, Reason.GATEWAY_FAILED, Reason.WRONG_GATEWAY, Reason.UNAVAILABLE),
    ),
    Check(
        "peers",
        check_peers,
        "Check your DNS, outbound firewall and PEER_NETWORKS. Otherwise tell those operators.",
        (Reason.GATEWAY_FAILED,),
    ),
    Check(
        "evaluator", check_evaluator, "Start or reconfigure the evaluator service, or pass its address in --evaluator."
    ),
    Check(
        "bases", check_bases, "See docs/guides/runbooks.md#basemissing.", (Reason.BASE_UNAVAILABLE, Reason.TOO_LARGE)
    ),
    Check("formats", check_formats, "Set it for the performer and for this command, once all operators have upgraded."),
    Check("disk", check_disk, "Free some space, or move the folder."),
    Check("services", check_services, "If a problem has a code, `zarathustra reason CODE` explains it."),
    Check("slashes", check_slashes, "See docs/guides/runbooks.md#slashed.", (Reason.NOT_EARNING,)),
    Check(
        "votes",
        check_votes,
        "Fix the other problems first. This check passes after your next vote that counts.",
        (Reason.NOT_EARNING,),
    ),
    Check("winners", check_winner_keys, "See docs/guides/runbooks.md#winnerkeymissing.", (Reason.NO_KEY,)),
    Check("backlog", check_backlog, NOT_CHECKED),
)
