"""Plays a seed's term: a teacher, several assignments, a shared computer, changed rosters, and outages."""

import asyncio
import os
from contextlib import suppress
from math import inf
from pathlib import Path
from random import Random
from typing import Final
from unittest.mock import patch

from services.relayer.reminders import REORG_BLOCKS
from tests.kit.chain.competition import PRIZE_ARTEFACTS
from tests.kit.free_entry.chain import Chain, Network, now
from tests.kit.free_entry.contest import BASELINE_SCORE, HOST, HOST_KEY, SEALED_SET
from tests.kit.free_entry.scenario import DAY, HOUR, MINUTE
from tests.kit.people.assignment import Assignment, Work
from tests.kit.people.history import MAX_MESSAGES, Result
from tests.kit.people.school import School
from tests.kit.people.world import URLS, Terms, World
from tests.kit.scoring.artefacts import square_parameters
from zarathustra.core.errors import Retry, ZarathustraError
from zarathustra.core.findings import parse_accept
from zarathustra.formats.tensor_file import add_metadata
from zarathustra.sdk.competitions.entrant.joining import open_join_link
from zarathustra.sdk.competitions.entrant.registration import EntryOptions, enter_competition
from zarathustra.sdk.competitions.host.grades import fetch_grades
from zarathustra.sdk.competitions.host.hosting import save_test_set_copy
from zarathustra.sdk.competitions.host.invitations import invite
from zarathustra.sdk.evaluation.holdout import score_test_set
from zarathustra.sdk.submissions.contributor import create_entry_ticket
from zarathustra.sdk.submissions.tickets import TicketFolder
from zarathustra.signing.join_codes import parse_join_code
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid

ASSIGNMENTS: Final = 2
STEPS: Final = 6  # for each assignment
EVENTS: Final = {"at_home": 4, "in_the_lab": 3, "on_two_devices": 2, "new_roster": 2, "new_link": 1}  # with weights
ENDINGS: Final = ("released", "kept secret", "closed", "never checked")
OUTAGES: Final = (0, 9 * HOUR, 3 * DAY, 20 * DAY, 400 * DAY)  # of all servers, from before the deadlines
LAB_KEY: Final = EcdsaSecretKey.from_int(0x1AB)  # the one account of a computer that everybody uses
LOWEST_SCORE: Final = -(10**12)


class Term:
    """One history. Without `host_grades`, its classes have the rules and the roster keys of release 0.6.0."""

    def __init__(
        self, network: Network, chain: Chain, folder: Path, result: Result, *, host_grades: bool = True
    ) -> None:
        random = self._random = Random(result.seed)
        terms = [Terms(random.choice((1, 1, 2)), False, True, host_grades) for _ in range(ASSIGNMENTS)]
        world = self._world = World(network, chain, folder, terms)
        self._assignments = []
        for number, contest in enumerate(world.contests):
            contest.release_at += number * 7 * DAY
            self._assignments.append(Assignment(contest, contest.release_at - contest.scenario.release_delay))
        self._school = School(random, folder / "roster.csv")
        self._force = not host_grades  # release 0.6.0 only warned of a changed key
        self._teacher = world.open_client(HOST_KEY)
        self._has_outages = random.random() < 0.4
        self._endings = {one.project_id: random.choice(ENDINGS) for one in world.contests}
        self._log = result.log
        self._log += [*map(str, terms), f"roster: {[*self._school.layout]}", f"endings: {self._endings}"]

    async def play(self) -> None:
        world, random = self._world, self._random
        with patch.dict(os.environ, XDG_CONFIG_HOME=str(world.folder)):
            save_test_set_copy(SEALED_SET)
            async with world.open():
                await self._send_links()
                for assignment in random.choices(self._assignments, k=STEPS * ASSIGNMENTS):
                    await self._act(assignment)
                if not self._has_outages:  # otherwise the last choices may never reach the chain
                    await world.register()
                self._school.change()
                await self._pass_deadlines(random.choice(OUTAGES))
                for days in (0, 16, random.choice((8, 300))):
                    await self._work_after(days)
                await self._grade(down=random.choice(("", *URLS)))
                if random.random() < 0.3:
                    await self._lose_disk(random.choice(URLS))
                await self._grade()

    async def _act(self, assignment: Assignment) -> None:
        world, random = self._world, self._random
        await asyncio.sleep(MINUTE)
        [event], student = random.choices([*EVENTS], [*EVENTS.values()]), random.choice(self._school.enrolled)
        self._log.append(f"{student} in project {assignment.contest.project_id}: {event}")
        if event == "new_roster":
            self._school.change()
            await self._send_links()
        elif event == "new_link":
            await self._replace_link(assignment, student)
        else:
            world.down = random.choice(("", *URLS)) if self._has_outages else ""
            cut_after = random.randint(1, MAX_MESSAGES) if self._has_outages and random.random() < 0.3 else inf
            devices = {"at_home": ["laptop"], "in_the_lab": ["lab"], "on_two_devices": ["laptop", "phone"]}[event]
            with suppress(Retry):
                await world.run(self._submit_at_once(assignment, student, devices), cut_after)
            world.down = ""

    async def _send_links(self) -> None:
        """Invite with a new export. Only new students get a message, because the others have their links."""
        for assignment in self._assignments:
            roster = self._school.export()
            issued = await invite(
                self._teacher,
                assignment.contest.project_id,
                roster,
                accepted=parse_accept(force=self._force),
                notify=id,
            )
            codes = dict(zip(self._school.enrolled, (one.code for one in issued), strict=True))
            assignment.codes = codes | assignment.codes

    async def _replace_link(self, assignment: Assignment, student: str) -> None:
        roster = self._school.export()
        issued = await invite(self._teacher, assignment.contest.project_id, roster, replace=student, notify=id)
        assignment.codes[student] = issued[self._school.enrolled.index(student)].code
        assignment.works = [one for one in assignment.works if one.author != student]
        assignment.promised.pop(student, None)

    async def _submit_at_once(self, assignment: Assignment, student: str, devices: list[str]) -> None:
        files = [await self._train() for _ in devices]
        pairs = zip(devices, files, strict=True)
        await asyncio.gather(*(self._submit(assignment, student, device, *file) for device, file in pairs))

    async def _train(self) -> tuple[bytes, int]:
        """Return a model and its score. Models differ enough for the leaderboard to order them as the test set does."""
        model = square_parameters(noise=self._random.randrange(1, 6) / 6)
        [scores] = await score_test_set(PRIZE_ARTEFACTS, SEALED_SET, [model])
        stated = {"gain": str(scores.challenger_score - BASELINE_SCORE), "name": str(self._random.random())}
        return add_metadata(model, stated), scores.challenger_score

    async def _submit(self, assignment: Assignment, student: str, device: str, model: bytes, score: int) -> None:
        world, project_id, code = self._world, assignment.contest.project_id, assignment.codes[student]
        is_shared = device == "lab"
        client = world.open_client(LAB_KEY if is_shared else parse_join_code(code).key)
        tickets = TicketFolder(world.folder / (device if is_shared else f"{student} {device}"))
        commitment = (await create_entry_ticket(client, project_id, compute_cid(model))).commitment
        has_used_lab = is_shared or any(
            one.author == student and one.account != client.address for one in assignment.works
        )
        assignment.works.append(Work(student, client.address, commitment, score))
        try:
            if not is_shared:
                await open_join_link(client, tickets, parse_join_code(code))
            options = EntryOptions(join_code=code if is_shared else None).encrypt_for(None)
            await enter_competition(client, tickets, project_id, model, options, id)
        except ZarathustraError as error:
            self._log.append(f"  error for {score}: {error.message}")
            assert has_used_lab or self._has_outages, "a submission was refused without need"
            return
        self._log.append(f"  submitted {score}, down: {world.down!r}")
        # Without the leaderboard's relayer, nobody knows which of two entries is the better one.
        promise = LOWEST_SCORE if self._has_outages else score
        assignment.promised[student] = max(promise, assignment.promised.get(student, promise))

    async def _pass_deadlines(self, outage: int) -> None:
        world = self._world
        self._log.append(f"all servers are off for {outage / DAY:.1f} days")
        for contest in world.contests:
            if self._endings[contest.project_id] in ("kept secret", "closed"):
                contest.release_at = inf
        for site in world.sites.values():
            await site.kill()
        await asyncio.sleep(self._assignments[0].deadline + outage - now())
        await world.chain.mine()
        for site in world.sites.values():
            await site.start()
        if outage <= 3 * DAY:
            await self._grade()

    async def _work_after(self, days: int) -> None:
        """Let time pass, and then the teacher, the operators and the relayers do what is due."""
        world = self._world
        await asyncio.sleep(days * DAY + 2 * HOUR)
        await world.chain.mine(REORG_BLOCKS + 1)
        for contest in world.contests:
            ending, competition = self._endings[contest.project_id], await contest.fetch()
            if ending == "closed":
                await world.chain.try_send(HOST, contest.market, "closeProject", contest.project_id)
            elif ending == "never checked":
                await contest.release()
            else:
                if now() >= competition.details.release_until:
                    contest.release_at = inf
                await contest.act(competition)
        for site in world.sites.values():
            await site.work()

    async def _lose_disk(self, url: str) -> None:
        self._log.append(f"{url} loses its disk")
        await self._world.sites[url].lose_disk()
        await self._world.sites[url].start()
        for assignment in self._assignments:
            assignment.are_files_lost = self._has_outages  # otherwise the other relayer has every entry

    async def _grade(self, down: str = "") -> None:
        self._world.down = down
        for assignment in self._assignments:
            sheet = await fetch_grades(self._teacher, assignment.contest.project_id, self._school.export(), notify=id)
            phase = (await assignment.contest.fetch()).phase.name
            self._log.append(f"{phase}, down: {down!r}: {[(one.name, one.status, one.final_score) for one in sheet]}")
            await assignment.check(sheet, self._school.enrolled, is_relayer_down=bool(down) and self._has_outages)
        self._world.down = ""
