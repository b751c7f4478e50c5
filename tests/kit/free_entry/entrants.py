"""Entrants without ETH, who send each relayer the requests of `submit --pay-to` and never come back."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from tests.kit.chain.market import SALT
from tests.kit.free_entry.contest import HOST_KEY, PROJECT, RELEASE_KEY, Contest, build_model, read_gain
from tests.kit.free_entry.site import Site
from tests.kit.signing.join_codes import create_join_code
from zarathustra.core.competition import Admission, Choice
from zarathustra.core.digests import commitment
from zarathustra.core.errors import ZarathustraError
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.formats.release_key import encrypt_entry
from zarathustra.relaying.client import RelayedAccount
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.join_codes import sign_admission
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.store.unixfs import compute_cid


@dataclass(frozen=True)
class Entry:
    """A model and its author."""

    key: EcdsaSecretKey
    author: Address
    model: bytes
    commitment: bytes

    @property
    def gain(self) -> int:
        return read_gain(self.model)

    @property
    def wallet(self) -> Address:
        return Address(self.author[::-1])


def build_entry(contest: Contest, entrant: int, gain: int, name: object) -> Entry:
    key, model = EcdsaSecretKey.from_int(0xF000 + entrant), build_model(gain, name)
    author, place = compute_address(key), (contest.deployment.chain_id, contest.market.address, PROJECT)
    return Entry(key, author, model, commitment(*place, author, compute_cid(model), SALT))


def build_admission(contest: Contest, author: Address) -> Admission:
    code = create_join_code(contest.domain, PROJECT, HOST_KEY, EcdsaSecretKey.from_int(int.from_bytes(author)))
    return sign_admission(contest.domain, code, author)


class Entrants:
    """All honest entrants. `refusals` has the errors that they saw when they entered."""

    def __init__(self, contest: Contest, sites: Sequence[Site]) -> None:
        self._contest = contest
        self._sites = sites
        self.entries: list[Entry] = []
        self.refusals: list[str] = []

    async def submit(self, entrant: int, gain: int) -> None:
        entry = build_entry(self._contest, entrant, gain, len(self.entries))
        for site in self._sites:
            try:
                account = await site.client.sign_in(entry.author, partial(sign_digest, entry.key))
                await self._register(account, entry)
                await self._leave(site, account, entry)
            except ZarathustraError as error:
                is_limit = error.reason is Reason.RELAYER_DECLINED and not self._contest.scenario.is_affordable
                if site.relayer and not is_limit:
                    raise AssertionError("an entry was refused without need") from error
                self.refusals.append(error.message)

    async def _register(self, account: RelayedAccount, entry: Entry) -> None:
        if slots := self._contest.scenario.slots:
            own = [one.commitment for one in dict.fromkeys([*self.entries, entry]) if one.author == entry.author]
            await account.choose(
                PROJECT, Choice(tuple(own[-slots:]), len(own)), build_admission(self._contest, entry.author)
            )
            for site in self._sites:
                site.promised.difference_update(own[:-slots])
        else:
            await account.register(PROJECT, entry.commitment)
        if entry not in self.entries:
            self.entries.append(entry)

    async def _leave(self, site: Site, account: RelayedAccount, entry: Entry) -> None:
        ciphertext = encrypt_entry(RELEASE_KEY.public, entry.model, SALT)
        held = await account.put_encrypted(PROJECT, entry.commitment, ciphertext, self._contest.params.min_gain)
        site.promised.discard(held.replaced)
        if self._contest.scenario.prize:
            await account.set_payee(PROJECT, entry.wallet, 1)
        site.promised.add(entry.commitment)
