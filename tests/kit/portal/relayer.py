"""A fake relayer for portal tests, which serves whatever a test gives it, and can fail or hang."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Final

from aiohttp import web

from tests.kit.chain.deployment import DEPLOYMENT
from zarathustra.core.types import Address, EcdsaSignature, Micro, ProjectId
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.relaying.codec import encode
from zarathustra.relaying.messages import CodeRequest, Digests, NameRequest, NoteRequest, TeamRequest
from zarathustra.relaying.responses import BoardRow, Evidence, HistoryRow, Names, Offer, RankingRow, RelayerInfo
from zarathustra.runtime.http import serve_http
from zarathustra.signing.ecdsa import compute_address, sign_digest
from zarathustra.signing.keys import EcdsaSecretKey

DIGESTS: Final = Digests(DEPLOYMENT, Address(bytes([7]) * 20))


@dataclass
class FakeRelayer:
    """Serves `responses` by their path below /v1/. It answers with 503 while `is_down`, and never while `hangs`."""

    responses: dict[str, object]
    url: str = ""
    is_down: bool = False
    hangs: bool = False
    hanging: asyncio.Event = field(default_factory=asyncio.Event)
    released: asyncio.Event = field(default_factory=asyncio.Event)

    async def handle(self, request: web.Request) -> web.Response:
        if self.hangs:
            self.hanging.set()
            await self.released.wait()
        found = self.responses.get(request.match_info["path"])
        if self.is_down or found is None:
            return web.json_response({"reason": "not_found"}, status=503 if self.is_down else 404)
        return web.Response(body=found if isinstance(found, bytes) else encode(found).encode())


@asynccontextmanager
async def serve_relayer(*projects: int) -> AsyncIterator[FakeRelayer]:
    """Serve a relayer that offers free entry to these competitions."""
    info = RelayerInfo(
        DIGESTS.relayer, DEPLOYMENT.chain_id, False, tuple(map(ProjectId, projects)), formats=KNOWN_FORMATS
    )
    offers = {f"projects/{number}": Offer(registers=True, lends=True, has_leaderboard=True) for number in projects}
    relayer, app = FakeRelayer({"relayer": info, "names": Names(()), **offers}), web.Application()
    app.router.add_get("/v1/{path:.+}", relayer.handle)
    async with serve_http(app, "127.0.0.1:0") as port:
        relayer.url = f"http://127.0.0.1:{port}"
        try:
            yield relayer
        finally:
            relayer.released.set()


def sign_name(key: EcdsaSecretKey, name: str) -> NameRequest:
    return NameRequest(compute_address(key), name, 1, sign_digest(key, DIGESTS.name(name, 1)))


def sign_team(key: EcdsaSecretKey, members: str) -> TeamRequest:
    return TeamRequest(compute_address(key), members, 1, sign_digest(key, DIGESTS.team(members, 1)))


def build_noted_row(key: EcdsaSecretKey, text: str, score: int, *commitments: bytes, time: int = 1) -> HistoryRow:
    """Build an entry of project 1 with a signed note."""
    account, signed = compute_address(key), (commitments, bytes(32), text, time)
    note = NoteRequest(account, *signed, sign_digest(key, DIGESTS.note(ProjectId(1), *signed)))
    return HistoryRow(account, commitments[0], time, Micro(score), None, note)


def sign_code(key: EcdsaSecretKey, project: int, url: str) -> CodeRequest:
    return CodeRequest(compute_address(key), url, 1, sign_digest(key, DIGESTS.code(ProjectId(project), url, 1)))


def build_board_row(account: Address, score: int, place: int = 1) -> BoardRow:
    return BoardRow(place, account, "", Micro(score), 3, 1, bytes(32), EcdsaSignature(bytes(65)))


def build_ranking_row(account: Address, score: int, evidence: Evidence, code: CodeRequest | None = None) -> RankingRow:
    """Build a row whose place, name and win are lies, which the portal has to ignore."""
    return RankingRow(1, account, "Impostor", Micro(score), evidence, True, 1, 9, code)
