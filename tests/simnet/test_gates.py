"""Tests a gated project, whose data is unavailable while models are submitted and is named later by its gate."""

from dataclasses import replace

import numpy as np

from tests.kit.chain.gate import deploy_gate
from tests.kit.scoring.artefacts import SQUARE_ROWS, build_squares, data_evaluator
from tests.kit.simnet.accounts import CONTRIBUTOR_KEYS, OWNER_KEY
from tests.kit.simnet.evaluator import evaluate
from tests.kit.simnet.net import Simnet
from tests.kit.simnet.projects import ARTEFACTS, BETTER_PARAMETERS, FIRST, SALT, TERMS, open_project
from zarathustra.core.events import HeadWaits
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import Need, SubmissionStatus
from zarathustra.sdk.audits.verdicts import CHECKS, check_evidence, collect_evidence
from zarathustra.sdk.projects.gates import compute_data_digest
from zarathustra.sdk.submissions import contributor

SHOWN = build_squares()
ROWS = np.linspace(-1.9, 1.9, SQUARE_ROWS, dtype=np.float32)
HIDDEN = build_squares(x=ROWS.reshape(-1, 1), y=ROWS * ROWS)
WITH_DATA = replace(ARTEFACTS, evaluator=data_evaluator(SHOWN, augment=[{"change": "noise", "std": 0.01}]), data=SHOWN)


async def test_submission_is_evaluated_on_gate_data_and_paid_once_the_gate_opens(net: Simnet) -> None:
    gate = await deploy_gate(net.open_client(CONTRIBUTOR_KEYS[1]).sender)
    published = await open_project(net, artefacts=WITH_DATA, terms=replace(TERMS, gate=gate.address))
    client = net.open_client(CONTRIBUTOR_KEYS[0])
    cid = await client.writer.add(BETTER_PARAMETERS)
    ticket = await contributor.create_ticket(client, published.project_id, cid, salt=SALT)
    index = await contributor.commit(client, ticket)

    async def is_waiting() -> bool:
        return any(fact.need is Need.DATA for fact in net.facts(HeadWaits))

    await net.wait_until(is_waiting)
    waiting = await client.reader.market.fetch_stored_submission(published.project_id, index)
    assert waiting.status is SubmissionStatus.COMMITTED

    await net.open_client(OWNER_KEY).writer.add(HIDDEN)
    await gate.open(compute_data_digest(HIDDEN))
    await contributor.reveal(client, ticket, index)
    submission = await net.wait_for_outcome(published.project_id, FIRST)
    assert submission.outcome is Outcome.IMPROVED
    assert await net.fetch_credit(CONTRIBUTOR_KEYS[0]) == TERMS.bond + TERMS.max_reward
    evidence = await collect_evidence(client.reader, published.project_id, FIRST, evaluate=evaluate)
    assert evidence.task.input.data == compute_data_digest(HIDDEN)
    assert check_evidence(evidence) == dict.fromkeys(CHECKS, "")
