"""The HTTP side of the IPFS trustless-gateway specification, for raw blocks."""

import re
from http import HTTPStatus
from urllib.parse import quote

from aiohttp import web

from zarathustra.store.fetch import RAW_BLOCK


def wants_raw_block(request: web.Request) -> bool:
    """Return whether a request asks for a raw block. The query parameter overrides the header."""
    if "format" in request.query:
        return request.query["format"] == "raw"
    return RAW_BLOCK in request.headers.get("Accept", "").lower()


def build_block_response(request: web.Request, block: bytes) -> web.Response:
    """Build the response to a GET or HEAD of `/ipfs/{cid}`, whose CID the caller has validated."""
    cid = request.match_info["cid"]
    headers = {
        "Etag": f'"{cid}.raw"',
        "Cache-Control": "public, max-age=29030400, immutable",
        "Content-Disposition": _format_attachment(request.query.get("filename") or f"{cid}.bin"),
        "Accept-Ranges": "none",
        "X-Content-Type-Options": "nosniff",
        "X-Ipfs-Path": f"/ipfs/{cid}",
        "X-Ipfs-Roots": cid,
    }
    if any(tag.value in ("*", f"{cid}.raw") for tag in request.if_none_match or ()):
        return web.Response(status=HTTPStatus.NOT_MODIFIED, headers=headers)
    return web.Response(body=block, content_type=RAW_BLOCK, headers=headers)


def _format_attachment(name: str) -> str:
    plain = re.sub(r"[^A-Za-z0-9 ._-]", "_", name)
    encoded = "" if plain == name else f"; filename*=UTF-8''{quote(name, safe='', errors='replace')}"
    return f'attachment; filename="{plain}"{encoded}'
