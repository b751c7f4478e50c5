"""What stand-in operators do with sealed models: read them, and publish a winner's key."""

from tests.kit.chain.market import OPERATOR_KEYS, TestMarket
from zarathustra.chain.contracts import MarketContract
from zarathustra.core.task import Task
from zarathustra.formats.sealed_model import derive_operator_key, find_model_key, is_sealed, open_model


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
