"""Tests of the warning that a task's gas costs more than its fee."""

from services.performer.fee_watch import FeeWatch
from tests.kit.metrics import count
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.gas_costs import GasQuote
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS
from zarathustra.telemetry.metrics import Metrics

GAS = GasQuote(30 * 10**9, 60 * 10**9, 1_000_000)
UNQUOTED_TOKEN = b"\x01" * 20


async def test_only_a_low_fee_is_reported_once_even_after_an_outage() -> None:
    metrics, requests = Metrics("performer"), []

    async def fetch_quote(project_id: int, _token: bytes) -> GasQuote | None:
        requests.append(project_id)
        if len(requests) == 1:
            raise Retry(Reason.RPC_ERROR, "read the gas price")
        return None if project_id == 3 else GAS

    fees = FeeWatch(fetch_quote, metrics)
    for project_id, fee in {1: 3 * 10**16 - 1, 2: 3 * 10**16, 3: 1}.items():
        fees.note_task(project_id, UNQUOTED_TOKEN if project_id == 3 else ZERO_ADDRESS, fee)
    for _ in range(3):
        await fees.check()
    assert (count(metrics, "fee_warnings_total"), requests) == (1, [1, 1, 3])  # one quote for each token


async def test_token_without_a_quote_does_not_keep_later_projects_unchecked() -> None:
    async def fetch_quote(_project_id: int, token: bytes) -> GasQuote:
        if token == UNQUOTED_TOKEN:
            raise Invalid(Reason.REVERTED, "read the token's minimum fee")
        return GAS

    fees = FeeWatch(fetch_quote, metrics := Metrics("performer"))
    fees.note_task(1, UNQUOTED_TOKEN, 1)
    fees.note_task(2, ZERO_ADDRESS, 1)
    await fees.check()
    assert count(metrics, "fee_warnings_total") == 1
