"""The story of a class, with one student of each habit. tests/e2e/deploy/test_classroom.py has a whole network."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from devnet.parts.anvil import Anvil
from tests.kit.chain.accounts import open_account
from tests.kit.chain.anvil import mine
from tests.kit.chain.market import ACCOUNTS, OWNER, TestMarket, Verdict
from tests.kit.portal.classroom import SOLUTION, Classroom
from tests.kit.portal.uploads import UploadScene, open_upload_scene
from tests.kit.prediction_files import build
from zarathustra.core.competition import Phase
from zarathustra.formats.metadata import set_released_by
from zarathustra.sdk.competitions.host.extending import extend_deadline
from zarathustra.sdk.competitions.host.grades import fetch_grades
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.projects.terms import parse_terms
from zarathustra.signing.ecdsa import sign_digest

pytest_plugins = ["tests.kit.chain.anvil_fixture"]
pytestmark = pytest.mark.slow

FINALITY_BLOCKS = 65


class TeacherWithSdk:
    """Also stands in for the operators, who check the test set once the relayer has released it."""

    def __init__(self, scene: UploadScene) -> None:
        self._contest, self._url = scene.contest, scene.visitor.site.url
        owner = replace(scene.contest.owner, sign=partial(sign_digest, ACCOUNTS[OWNER]))
        network = replace(owner.reader.network, relayers=tuple(one.url for one in scene.relayers))
        self._client = replace(owner, reader=replace(owner.reader, network=network))

    async def invite(self, roster: Path, replaced: str = "") -> Mapping[str, str]:
        invitations = await invite(self._client, 1, roster, website=self._url, replace=replaced or None)
        return {one.name: one.link for one in invitations}

    async def extend(self, deadline: int) -> None:
        await extend_deadline(self._client, 1, deadline)

    async def wait_until(self, time: int) -> None:
        await self._contest.warp(time)

    async def release(self) -> None:
        contest = self._contest
        await mine(contest.market.rpc, FINALITY_BLOCKS)
        await contest.wait_for(lambda competition: competition.phase is Phase.CHECKING)
        [scores] = await score_test_set(contest.artefacts, contest.test_set)
        await contest.end_check(Verdict(scores.code, scores.champion_score, scores.challenger_score))

    async def grade(self, roster: Path) -> list[Mapping[str, Any]]:
        return [vars(one) for one in await fetch_grades(self._client, 1, roster)]


async def test_students_with_only_a_link_are_graded(anvil: Anvil, market: TestMarket, tmp_path: Path) -> None:
    draft = build(tmp_path, SOLUTION, metric="rmse", is_invited=True)
    metadata = set_released_by(draft.artefacts.metadata, "https://ml.example.org/relayer")
    draft = replace(draft, artefacts=replace(draft.artefacts, metadata=metadata))
    terms = parse_terms(draft.terms.decode(), await open_account(market, ACCOUNTS[OWNER]).reader.market.fetch_limits())
    async with open_upload_scene(market, anvil.url, tmp_path, draft, terms) as scene:
        await scene.relayers[0].client.put_test_set(1, draft.test_set)
        browser, url = scene.visitor.tab.context.browser, scene.visitor.site.url
        await scene.visitor.tab.close()
        await Classroom(browser, url, TeacherWithSdk(scene), tmp_path, size=6).run()
