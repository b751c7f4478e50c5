"""What stand-in operators do with sealed models: read them, and publish a winner's key."""

from tests.kit.chain.market import OPERATOR_KEYS, TestMarket, Verdict
from zarathustra.chain.contracts import MarketContract
from zarathustra.core.limits import MAX_ARTEFACT_BYTES
from zarathustra.core.task import Task
from zarathustra.formats.sealed_model import derive_operator_key, find_model_key, is_sealed, open_model
from zarathustra.sdk.network.client import open_reader
from zarathustra.sdk.network.config import Network


def _find_key(file: bytes) -> bytes:
    key = find_model_key(file, derive_operator_key(OPERATOR_KEYS[0].ecdsa.reveal()))
    assert key is not None
    return key


def read_as_operator(file: bytes) -> bytes:
    """Return the plain model in a submitted file."""
    return open_model(file, _find_key(file)) if is_sealed(file) else file


async def publish_winners_key(market: TestMarket, task: Task, file: bytes) -> None:
    """Publish the key to a settled task's challenger, if that is sealed and has won."""
    if is_sealed(file):
        contract = MarketContract(market.operators[0], market.deployment)
        await contract.publish_key(task.project_id, task.submission_index, _find_key(file))


async def certify_and_publish(market: TestMarket, network: Network, verdict: Verdict) -> Task:
    """Settle the open task, whose challenger is in the network's store, and publish its key if it wins."""
    task = await market.open_task()
    await market.certify(verdict)
    if await market.reader.fetch_offer(task.project_id, task.submission_index):
        async with open_reader(network) as reader:
            file = await reader.artefacts.fetch(task.input.challenger_cid, max_bytes=MAX_ARTEFACT_BYTES)
        await publish_winners_key(market, task, file)
    return task
