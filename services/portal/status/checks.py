"""The rules of the network's status. Each is a pure function from observations to one check."""

from collections.abc import Collection, Mapping
from typing import Final

from services.portal.pages.formatting import format_duration
from services.portal.projection.reads.pulse import Progress
from services.portal.schemas import CheckState, StatusCheck
from services.portal.status.chain import ChainStatus, RelayerFunds
from zarathustra.chain.gas_budget import LOW_TASKS, MIN_TASKS
from zarathustra.core.gas_costs import format_gas_price
from zarathustra.core.quorum import is_approved
from zarathustra.core.types import Bps, OperatorId, Wei

OK, WARNING, FAILING = CheckState.OK, CheckState.WARNING, CheckState.FAILING
QUORUM_BPS: Final = Bps(6_600)  # projects' default and minimum
MAX_TIP_SECONDS: Final = 600  # the indexer waits for confirmations, and polls rarely while idle
SLOW_TASK_SECONDS: Final = 900
STUCK_TASK_SECONDS: Final = 3_600  # a large model takes twenty minutes or more
LOW_WINNERS: Final = 3


def check_chain(progress: Progress, now_s: int) -> StatusCheck:
    if progress.tip_s is None:
        return StatusCheck("chain", FAILING, "This website has not indexed a block yet.")
    if (age := now_s - progress.tip_s) > MAX_TIP_SECONDS:
        cause = "The chain has stopped, or this website's RPC node, indexer or Kafka has."
        return StatusCheck("chain", FAILING, f"The latest known block is {format_duration(age)} old. {cause}")
    if progress.paused_until_s > progress.tip_s:
        return StatusCheck("chain", FAILING, "The guardian has paused the contracts.")
    limit = format_duration(MAX_TIP_SECONDS)  # not the age, because every change of a check clears the page cache
    return StatusCheck("chain", OK, f"The latest block is at most {limit} old, and the contracts are not paused.")


def check_quorum(chain: ChainStatus, online: Collection[OperatorId]) -> StatusCheck:
    if (size := len(chain.stakes)) < max(1, chain.min_operators):
        return StatusCheck(
            "quorum", FAILING, f"The operator set has {size} of the {chain.min_operators} members that it needs."
        )
    stake, total = Wei(sum(chain.stakes[one] for one in online)), chain.directory.total_stake
    has_quorum = is_approved(signed=stake, total=total, quorum_bps=QUORUM_BPS)
    text = f"Online: {len(online)} of {_count(size, 'operator')}, with {stake / max(1, total):.0%} of the stake."
    return StatusCheck(
        "quorum", OK if has_quorum else FAILING, f"{text} A verdict needs more than {QUORUM_BPS // 100}%."
    )


def check_gateways(problems: Mapping[str, str], *, is_shared: bool) -> StatusCheck:
    """Judge the gateways by each URL's problem, which is empty if it works."""
    if not problems and is_shared:
        return StatusCheck("gateways", WARNING, "Operators have no gateways, so they are assumed to be online.")
    if not problems:
        return StatusCheck("gateways", FAILING, "No operator has published a gateway.")
    details = tuple(f"{url} {problem}." for url, problem in problems.items() if problem)
    working = len(problems) - len(details)
    state = FAILING if not (working or is_shared) else WARNING if details else OK
    return StatusCheck("gateways", state, f"Ready: {working} of {_count(len(problems), 'gateway')}.", details)


def check_gas(verdicts: int, price: Wei) -> StatusCheck:
    state = FAILING if verdicts < MIN_TASKS else WARNING if verdicts < LOW_TASKS else OK
    amount = f"at least {LOW_TASKS} verdicts" if state is OK else _count(verdicts, "verdict")
    text = f"At {format_gas_price(price)}, operators can pay for {amount}. A competition needs {MIN_TASKS}."
    return StatusCheck("gas", state, text)


def check_relayers(relayers: Mapping[str, RelayerFunds | None]) -> StatusCheck:
    """Judge the relayers by each URL's funds, which are None if it is down or not ready."""
    if not relayers:
        return StatusCheck("relayers", OK, "The network has no relayer, so entrants pay their own gas.")
    details = tuple(
        f"{url} has {funds.balances}, with gas for {_count(funds.winners, 'winner')}."
        if funds
        else f"{url} does not respond, or waits for its RPC node or evaluator."
        for url, funds in relayers.items()
    )
    winners = [funds.winners if funds else 0 for funds in relayers.values()]
    state = FAILING if not any(winners) else WARNING if min(winners) < LOW_WINNERS else OK
    text = f"Online with gas: {sum(map(bool, winners))} of {_count(len(winners), 'relayer')}."
    return StatusCheck("relayers", state, text, details)


def check_tasks(progress: Progress) -> StatusCheck:
    """Judge the oldest open task. Anyone can open one that operators decline, so it fails only if no other settles."""
    if progress.oldest_task is None or progress.tip_s is None:
        return StatusCheck("tasks", OK, "No task is waiting for a verdict.")
    project_id, opened_s = progress.oldest_task
    age = max(0, progress.tip_s - opened_s)
    text = f"The oldest open task, in project {project_id}, has waited {format_duration(age)}."
    if min(age, progress.tip_s - progress.last_verdict_s) > STUCK_TASK_SECONDS:
        return StatusCheck("tasks", FAILING, f"{text} No task has had a verdict for an hour.")
    return StatusCheck("tasks", WARNING if age > SLOW_TASK_SECONDS else OK, text)


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
