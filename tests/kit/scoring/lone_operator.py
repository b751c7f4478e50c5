"""An operator's steps from a request to a vote, as a script that also runs on the code of the previous release.

It reads pickled requests and proposals from its standard input, and writes its own proposals and its votes.
"""

import asyncio
import pickle
import sys

from zarathustra.core.decision import Answer, decide
from zarathustra.core.errors import Invalid, Retry, Unknown
from zarathustra.core.promotion import Scores
from zarathustra.core.types import Evaluation
from zarathustra.formats.report import check_report, conclude
from zarathustra.scoring.evaluation import evaluate
from zarathustra.scoring.scorer import Scorer

HASH = bytes(32)


async def propose(requests):
    async with Scorer() as scorer:
        return [await assess(scorer, request) for request in requests]


async def assess(scorer, request):
    """Return the operator's conclusion, or None if it reaches no verdict."""
    try:
        return conclude(await evaluate(scorer.score, request, ""), task_id=HASH, input_hash=HASH)
    except Retry:
        return None


def vote(theirs, ours):
    """Vote more strictly than a validator, which never rejects a mere mismatch in a Python evaluator's scores."""
    if theirs is None:
        return Answer.ABSTAIN
    scores = theirs.scores
    numbers = scores.champion_score, scores.challenger_score, scores.gain_lower_bound
    evaluation = Evaluation(HASH, 0, bytes(20), HASH, scores.code, *numbers, HASH)
    try:
        check_report(theirs.report, evaluation)
    except Unknown:
        return Answer.ABSTAIN
    except Invalid:
        return Answer.REJECT
    return decide(Scores.of(evaluation), ours.scores, tolerance=0).answer if ours else Answer.ABSTAIN


if __name__ == "__main__":
    given, proposed = pickle.load(sys.stdin.buffer)  # noqa: S301
    own = asyncio.run(propose(given))
    pickle.dump((own, list(map(vote, proposed, own, strict=True))), sys.stdout.buffer)
