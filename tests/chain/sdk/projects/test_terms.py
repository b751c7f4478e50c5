"""Tests that the SDK rejects a project's terms exactly when the contract does."""

from dataclasses import replace
from typing import Any

from tests.kit.chain.market import DEV_KEYS, OWNER, deploy_record, make_sender
from zarathustra.chain.abi import MODEL_SUBMISSION, encode_call, load_abi
from zarathustra.chain.market import MarketReader
from zarathustra.chain.nodes.rpc import HttpRpc
from zarathustra.chain.sending.transactions import Transaction
from zarathustra.core.errors import Invalid
from zarathustra.core.types import BlockNumber, Cid, Wei
from zarathustra.sdk.projects.definition import Terms
from zarathustra.sdk.projects.terms import find_problems
from zarathustra.sdk.publishing.owner import build_params

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

FEE = Wei(10**15)
CID = Cid("bafk")
GOOD = Terms(pool=Wei(10), budget=Wei(2 * FEE), max_reward=Wei(10), bond=Wei(2 * FEE), fee=FEE)
# Each term at its limit, and just beyond it.
EDGES: list[dict[str, Any]] = [
    {"fee": Wei(10**14), "bond": FEE}, {"fee": Wei(10**14 - 1)}, {"bond": Wei(2 * FEE - 1)},
    {"budget": Wei(2 * FEE - 1)}, {"max_reward": Wei(0)}, {"max_reward": Wei(11)}, {"reward_rule": 1},
    {"reward_rule": 1, "reward_rate": Wei(1)}, {"min_gain": 20}, {"min_gain": 19}, {"min_gain": 0, "tolerance": 0},
    {"min_gain": 2 * 10**9}, {"min_gain": 2 * 10**9 + 1}, {"worse_tolerance": 2 * 10**9},
    {"worse_tolerance": 2 * 10**9 + 1},
    {"rounds": 16}, {"rounds": 1}, {"rounds": 128}, {"rounds": 129}, {"alpha_ppm": 0}, {"alpha_ppm": 499_999},
    {"alpha_ppm": 500_000}, {"quorum_bps": 6_599}, {"quorum_bps": 9_000}, {"quorum_bps": 9_001}, {"seed_delay": 0},
    {"max_attempts": 0}, {"attempt_blocks": 10}, {"attempt_blocks": 9}, {"attempt_blocks": 1_999},
    {"attempt_blocks": 2_000}, {"reveal_blocks": 0}, {"reveal_blocks": 7_200}, {"reveal_blocks": 7_201},
    {"dispute_blocks": 14_400}, {"dispute_blocks": 14_401}, {"open_blocks": 0},
    {"open_blocks": 15_768_000}, {"open_blocks": 15_768_002},
]  # fmt: skip


async def test_terms_validation_agrees_with_the_contract_at_every_limit(rpc: HttpRpc) -> None:
    deployment = (await deploy_record(rpc)).deployment
    reader = MarketReader(rpc, deployment)
    limits, min_fee = await reader.fetch_limits(), await reader.fetch_min_fee(GOOD.token)
    sender = make_sender(rpc, DEV_KEYS[OWNER])

    for edge in ({}, *EDGES):
        terms = replace(GOOD, **edge)
        head = BlockNumber(int(await rpc.call("eth_blockNumber"), 16))
        params = build_params(terms, architecture=CID, parameters=CID, evaluator=CID, metadata=CID, head=head)
        try:
            data = encode_call(load_abi(MODEL_SUBMISSION), "createProject", params)
            await sender.simulate(Transaction(deployment.model_submission, data, Wei(terms.pool + terms.budget)))
            is_accepted = True
        except Invalid:
            is_accepted = False
        assert is_accepted == (find_problems(terms, limits, min_fee) == []), edge
