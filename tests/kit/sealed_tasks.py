"""Builds tasks with sealed models on a `FakeChain`."""

from dataclasses import replace

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.chain.fake import CONTRIBUTOR, FakeChain
from tests.kit.signing.operators import OperatorKeys, seal_operators
from zarathustra.core.project import Offer
from zarathustra.core.sealing import PublishedKey, Recipients, Roster, Seller
from zarathustra.core.task import Task
from zarathustra.core.types import BlockNumber, ProjectId, SubmissionIndex, Wei
from zarathustra.formats.release_key import KeyPair
from zarathustra.formats.sealed_model import derive_model_key, derive_operator_key, hash_key, seal_model
from zarathustra.store.memory import MemoryStore


def get_own_key(keys: OperatorKeys) -> KeyPair:
    return derive_operator_key(keys.ecdsa.reveal())


class SealedChain(FakeChain):
    """A fake chain whose operators have published their keys, with a store for the files that are offered on it."""

    def __init__(self, *operators: OperatorKeys, head: int = 1, turn_blocks: int = 5) -> None:
        super().__init__(seal_operators(*operators), head=head, turn_blocks=turn_blocks)
        self.files = MemoryStore()
        self.operator_keys = {
            keys.operator_id: PublishedKey(get_own_key(keys).public, BlockNumber(0)) for keys in operators
        }

    @property
    def recipients(self) -> Recipients:
        return Roster(self.operators, self.operator_keys).recipients

    def offer(self, project_id: ProjectId, index: SubmissionIndex, model: bytes) -> tuple[bytes, bytes]:
        """Record an honest offer of a model, and return its key and its sealed file."""
        seller = Seller(DEPLOYMENT.model_submission, project_id, CONTRIBUTOR)
        key = derive_model_key(b"secret", DEPLOYMENT.chain_id, seller, model)
        self.offers[project_id, index] = Offer(price=Wei(0), key_hash=hash_key(key), key=None, offered_at=self.head)
        return key, seal_model(model, key, seller, self.recipients)

    async def set_challenger(self, task: Task, file: bytes) -> Task:
        return replace(task, input=replace(task.input, challenger_cid=await self.files.add(file)))

    async def set_champion(self, task: Task, index: SubmissionIndex, file: bytes) -> Task:
        return replace(task, champion_index=index, input=replace(task.input, champion_cid=await self.files.add(file)))
