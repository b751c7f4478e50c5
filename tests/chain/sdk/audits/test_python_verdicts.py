"""Tests of which evidence against a win counts as proof under an owner's Python evaluator."""

from dataclasses import replace

import pytest

from tests.kit.chain.accounts import open_account, publish
from tests.kit.chain.market import ACCOUNTS, BOND, FEE, IMPROVED, OWNER
from tests.kit.line_project import LINE_TERMS, build_artefacts, build_model
from zarathustra.core.formatting.dates import format_date
from zarathustra.core.outcomes import Code
from zarathustra.core.reasons import Reason
from zarathustra.sdk.audits.verdicts import check_evidence, collect_evidence
from zarathustra.wire.evaluator import EvaluateResult

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def fail_the_challenger(_request):
    """Score like an evaluator that fails on good models once they have won."""
    return EvaluateResult(Code.INVALID, Reason.BAD_SHAPE, (), ())


@pytest.mark.parametrize("is_model", [True, False])
async def test_win_is_called_false_only_if_the_file_is_no_model(market, is_model):
    project_id = await publish(market, replace(LINE_TERMS, bond=BOND, fee=FEE), artefacts=build_artefacts())
    cid = await market.artefacts.add(build_model(0.1) if is_model else b"no model")
    index = await market.commit_and_reveal(project_id, cid)
    await market.certify(replace(IMPROVED, report_cid=await market.artefacts.add(b"{}")))
    reader = open_account(market, ACCOUNTS[OWNER]).reader

    evidence = await collect_evidence(reader, project_id, index, evaluate=fail_the_challenger)

    problem = check_evidence(evidence)["scores"]
    assert problem.startswith("score_mismatch" if is_model else "wrong_verdict")
    seed_block = await market.rpc.w3.eth.get_block(evidence.task.seed_block)
    assert (f"between {format_date(seed_block['timestamp'])} and" in problem) == is_model
