"""Plays a seed's random commands, and checks that whatever the product last told an entrant is what happens."""

import asyncio
import traceback
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from math import inf
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, Final

from tests.kit.free_entry.chain import Chain, Network
from tests.kit.people.person import Person
from tests.kit.people.world import URLS, Terms, World
from tests.kit.simulated_time import simulate
from zarathustra.core.competition import Phase
from zarathustra.core.errors import ZarathustraError

COMMANDS: Final = {"submit": 11, "resubmit": 2, "change_wallet": 2, "choose": 3, "resume": 2}  # with their weights
STEPS: Final = 12
MAX_MESSAGES: Final = 10  # of one submission
SLOW_CLOCK_SECONDS: Final = 45  # of the second device, which is more than the pause between two commands
PAUSE_SECONDS: Final = 30


@dataclass
class Result:
    """A history's commands, and the first broken promise, if any."""

    seed: int
    log: list[str] = field(default_factory=list)
    breach: str = ""

    def __str__(self) -> str:
        return (
            "\n".join([f"seed {self.seed} FAILED", *self.log, self.breach]) if self.breach else f"seed {self.seed} ok"
        )


def run_people(network: Network, seed: int, build_history: Callable[..., Any] | None = None) -> Result:
    """Play one history of entrants, or another kind such as a `Term`, and restore the chain."""
    result = Result(seed)

    async def run(folder: Path, chain: Chain) -> None:
        snapshot = await chain.call("evm_snapshot")
        try:
            await (build_history or _History)(network, chain, folder, result).play()
        finally:
            await chain.revert(snapshot)

    with TemporaryDirectory() as folder, Chain(network.port, 0.1) as chain:
        try:
            simulate(run(Path(folder), chain))
        except Exception:  # noqa: BLE001  # a crash fails this history, and the others go on
            result.breach = traceback.format_exc(-4)
    return result


class _History:
    """A competition with a prize and two entrants, and a class that the first of them is in too."""

    def __init__(self, network: Network, chain: Chain, folder: Path, result: Result) -> None:
        random = self._random = Random(result.seed)
        terms = [
            Terms(random.choice((0, 0, 1, 2)), True, random.random() < 0.8),
            Terms(random.choice((1, 2)), False, random.random() < 0.8),
        ]
        world = self._world = World(network, chain, folder, terms)
        places = (0, 0), (0, 1), (1, 0)
        self._people = [Person(world, world.contests[one], terms[one], number, random) for one, number in places]
        self._shown: dict[Person, dict[bytes, int | None]] = {one: {} for one in self._people}
        self._has_outages = random.random() < 0.3
        self._log = result.log
        self._log += map(str, terms)

    async def play(self) -> None:
        world = self._world
        async with world.open():
            for person in self._random.choices(self._people, (8, 1, 3), k=STEPS):
                await asyncio.sleep(PAUSE_SECONDS)
                await self._act(person)
            await world.register()
            for person in self._people:
                await self._check_list(person)
            await world.replay(2 * MAX_MESSAGES)
            await world.register()
            for person in self._people:
                await self._check_board(person)
            await world.finish()
            shown = {one for entries in self._shown.values() for one in entries}
            assert not shown - world.scored, "an entry was shown as counting, but no relayer scored it"
            assert not world.scored - shown, "a relayer scored an entry that was not shown as counting"
            await self._check_prize(self._people[:2])

    async def _act(self, person: Person) -> None:
        world, random = self._world, self._random
        [command], device = random.choices([*COMMANDS], [*COMMANDS.values()]), random.randrange(2)
        cut_after = random.randint(1, MAX_MESSAGES) if random.random() < 0.3 else inf
        world.down = random.choice(URLS) if self._has_outages and random.random() < 0.3 else ""
        world.skew, person.told = -SLOW_CLOCK_SECONDS * device, {}
        self._log.append(f"{person.name}: {command} on device {device}, cut after {cut_after}, down: {world.down!r}")
        try:
            await world.run(getattr(person, command)(device), cut_after)
        except ZarathustraError as error:
            self._log.append(f"  error: {error.message}")
            may_fail = cut_after < inf or world.down or command != "submit" or len(person.wallets) > 1
            assert may_fail, "a submission was refused without need"
        world.down, world.skew = "", 0
        await self._check_list(person)

    async def _check_list(self, person: Person) -> None:
        before, shown = self._shown[person], await person.fetch_counting()
        self._shown[person] = shown
        self._log.append(f"  counting: { {one.hex()[:4]: score for one, score in shown.items()} }")
        assert all((one in shown) == counts for one, counts in person.told.items()), "the list contradicts the command"
        assert person.picked <= shown.keys(), "a picked entry was replaced"
        assert len(shown) >= min(len(before), person.terms.slots or 3), "an entry was given up without a replacement"
        if person.best is not None and not person.has_chosen and not (self._has_outages and person.terms.slots):
            assert any(one is not None and one >= person.best for one in shown.values()), "the best entry was replaced"

    async def _check_board(self, person: Person) -> None:
        rows = (await self._world.board.fetch_board(person.contest.project_id)).rows
        own = [row.score for row in rows if row.account == person.client.address]
        scores = sorted(one for one in self._shown[person].values() if one is not None)
        # After an outage, the leaderboard's relayer may lack an entry that counts at the other.
        is_true = set(own) <= set(scores) if self._has_outages else own == scores[-1:]
        assert is_true, f"the leaderboard has {own} for {person.name}, whose entries that count have {scores}"

    async def _check_prize(self, rivals: Sequence[Person]) -> None:
        contest, ranks = rivals[0].contest, {}
        for person in rivals:
            for one in self._shown[person]:
                entry = await contest.reader.fetch_entry(contest.project_id, person.client.address, one)
                ranks[one] = person.files[one].gain, -entry.registered_at
        competition = await contest.fetch()
        assert (competition.phase is Phase.WON) == bool(ranks), "nobody has won"
        if ranks:
            won = (await contest.reader.fetch_claim(contest.project_id, competition.best)).commitment
            assert ranks[won] == max(ranks.values()), "the best entry that counts has not won"
            [winner] = [one for one in rivals if won in one.files]
            paid = sum([await contest.fetch_balance(one) for one in winner.wallets])
            assert paid >= contest.guaranteed or not winner.has_finished, "the prize is not in the confirmed wallet"
