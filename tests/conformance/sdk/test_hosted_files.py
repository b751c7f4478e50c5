"""Downloads and checks of the files on a host's server, which may be slow, wrong or hostile."""

import asyncio
import gzip
import json
import ssl
import traceback
from base64 import b64encode
from dataclasses import replace
from hashlib import sha256
from random import Random

import pytest
from aiohttp import web
from yarl import URL

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.file_server import SIGNATURE, serve_folder
from tests.kit.proxy import confine_to_loopback, serve_proxy
from tests.kit.signing.certificates import make_certificates
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.hosted_rows import LINK, HostedFile, HostedRows, Index, parse_index
from zarathustra.formats.metadata import DatasetInfo, Metadata, parse_metadata, restore_terms
from zarathustra.runtime.version import VERSION
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects import hosted_files, hosted_requests
from zarathustra.sdk.projects.hosted_files import validate_hosted_rows
from zarathustra.sdk.training.all_rows import download_hosted_rows
from zarathustra.system.private_authority import USER_VARIABLES
from zarathustra.telemetry.progress import watch_transfers
from zarathustra.telemetry.user_warnings import print_warnings

LOCAL = Network(("http://127.0.0.1:8545",), "", replace(DEPLOYMENT, chain_id=31_337))
PUBLIC = Network(("https://rpc.example",), "", replace(DEPLOYMENT, chain_id=1))
CONTENTS = [Random(seed).randbytes(10_500) for seed in range(2)]
HASHES = bytes(16 * 6)
FILES = [HostedFile(sha256(content).hexdigest(), 3, len(content)) for content in CONTENTS]
INDEX = Index(FILES, sha256(HASHES).hexdigest(), ["x"])
FIRST = FILES[0].name


@pytest.fixture(autouse=True)
def names(monkeypatch):
    """The addresses that the fake resolver knows, by name."""
    for variable in USER_VARIABLES:
        monkeypatch.delenv(variable, raising=False)
    return confine_to_loopback(monkeypatch)


@pytest.fixture
async def server(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(hosted_requests, "RETRY_BACKOFF", Backoff(0))
    folder = tmp_path / "served"
    folder.mkdir()
    for file, content in zip([*FILES, INDEX.hashes], [*CONTENTS, HASHES], strict=True):
        (folder / file.name).write_bytes(content)
    (folder / INDEX.summarize().index_name).write_bytes(INDEX.encode())
    async with serve_folder(folder) as running:
        yield running


def describe(server, index=INDEX):
    hosted = index.summarize()
    return Metadata("photos", links={LINK: f"{server.url}/{hosted.index_name}"}, dataset=DatasetInfo(hosted=hosted))


async def pull(server, network=LOCAL):
    """Return the downloaded files' contents, and the lines of progress."""
    lines = []
    with watch_transfers(lambda _: server.may_cut.set()):
        folder = await download_hosted_rows(server.folder.parent, describe(server), network, lines.append)
    return [(folder / file.name).read_bytes() for file in FILES], lines


async def test_download_continues_within_a_file_after_any_number_of_cuts(server):
    server.cuts = 20
    contents, lines = await pull(server)
    assert contents == CONTENTS
    ranges = [byte_range for name, byte_range in server.requests if name == FIRST]
    assert ranges == [f"bytes={start}-" for start in range(0, 10_500, 1_000)]
    assert (len(lines), lines[0]) == (3, "downloading 6 more training rows (0.0 MB) from 127.0.0.1")


async def test_server_without_ranges_is_read_from_the_start_but_not_for_ever(server):
    server.has_ranges, server.cuts = False, 10
    with pytest.raises(Retry, match="Repeat the command to continue"):
        await pull(server)
    assert (await pull(server))[0] == CONTENTS


async def test_repeated_pull_fetches_only_what_is_missing_or_damaged(server, tmp_path):
    await pull(server)
    server.requests.clear()
    await pull(server)
    assert server.requests == []
    first, second = (tmp_path / "training" / file.name for file in FILES)
    first.write_bytes(bytes(10_500))
    second.unlink()
    second.with_suffix(".part").write_bytes(b"damaged")
    assert (await pull(server))[0] == CONTENTS
    assert server.requests == [(FIRST, "bytes=0-"), (second.name, "bytes=7-"), (second.name, "bytes=0-")]


@pytest.mark.parametrize("content", [CONTENTS[1], CONTENTS[0] + b"more", b"version https://git-lfs"])
async def test_other_content_is_refused_and_not_kept(server, tmp_path, content):
    (server.folder / FIRST).write_bytes(content)
    with pytest.raises(Invalid, match="another file") as caught:
        await pull(server)
    assert caught.value.reason is Reason.CID_MISMATCH
    assert not any(path.stat().st_size for path in (tmp_path / "training").glob(f"{FILES[0].sha256}*"))


async def test_private_address_is_refused_unless_the_network_is_private_or_local(server):
    for network in (PUBLIC, replace(PUBLIC, rpc_urls=LOCAL.rpc_urls, ipfs_api_url="http://127.0.0.1:5001")):
        with pytest.raises(Invalid, match="not a public address"):
            await pull(server, network)
    assert server.requests == []
    assert (await pull(server, replace(PUBLIC, is_private=True)))[0] == CONTENTS


async def test_redirect_to_another_server_on_loopback_is_refused_on_a_private_network(server):
    async with serve_folder(server.folder) as other:

        async def redirect(request, _content):
            return web.Response(status=302, headers={"Location": f"{other.url}/{request.match_info['name']}"})

        server.intercept = redirect
        with pytest.raises(Invalid, match="not a public address"):
            await pull(server, replace(PUBLIC, is_private=True))
        assert other.requests == []
        assert (await pull(server, LOCAL))[0] == CONTENTS


async def test_rows_that_exceed_the_disk_are_refused_before_any_is_fetched(server, tmp_path):
    huge = replace(INDEX, files=[replace(FILES[0], size=2**52)])
    (server.folder / huge.summarize().index_name).write_bytes(huge.encode())
    with pytest.raises(Invalid, match="the disk has only"):
        await download_hosted_rows(tmp_path, describe(server, huge), LOCAL, print)
    assert len(server.requests) == 1


@pytest.mark.parametrize("has_ranges", [True, False])
async def test_publishing_needs_every_file_in_its_size(server, has_ranges):
    server.has_ranges = has_ranges
    await validate_hosted_rows(describe(server), LOCAL)
    for path in list(server.folder.iterdir()):
        content = path.read_bytes()
        for damage in (lambda file: file.write_bytes(b"a web page"), lambda file: file.unlink()):
            damage(path)
            with pytest.raises(Invalid, match=f"Upload all files.*{path.name}"):
                await validate_hosted_rows(describe(server), LOCAL)
        path.write_bytes(content)
    with pytest.raises(Invalid, match="no valid link"):
        await validate_hosted_rows(replace(describe(server), links={}), LOCAL)


@pytest.mark.parametrize(
    "change",
    [
        {"format": "hosted-rows/2"},
        {"files": []},
        {"files": [{"sha256": "../" + "0" * 61, "rows": 6, "bytes": 21_000}]},
        {"files": [{"sha256": "0" * 64, "rows": 6, "bytes": 21_001}]},
        {"hashes": {"sha256": "0" * 64}},
    ],
)
def test_malformed_index_is_refused_although_its_hash_was_published(change):
    assert parse_index(INDEX.encode(), INDEX.summarize()) == INDEX
    raw = json.dumps(json.loads(INDEX.encode()) | change).encode()
    with pytest.raises(Invalid):
        parse_index(raw, HostedRows(sha256(raw).hexdigest(), 6, 21_000))


def test_owner_can_move_the_rows_but_not_replace_them():
    def write(url, index):
        dataset = {"hosted": {"index": index * 64, "rows": 6, "bytes": 9}}
        return json.dumps({"format": "metadata/1", "title": "a", "links": {LINK: url}, "dataset": dataset}).encode()

    published = parse_metadata(write("https://old.example/i", "a"))
    merged = parse_metadata(restore_terms(published, write("https://new.example/i", "b")))
    assert (merged.links, merged.dataset.hosted) == ({LINK: "https://new.example/i"}, HostedRows("a" * 64, 6, 9))


PAGE = b"\n<!DOCTYPE html><title>Welcome</title>"


def send_without_size(style, change=lambda content: content):
    """Return an interceptor that sends the first file, after a change, in a way that hides its size."""

    async def intercept(request, content):
        if request.match_info["name"] != FIRST:
            return None
        content, response = change(content), web.StreamResponse()
        if "gzip" in style:
            content, response.headers["Content-Encoding"] = gzip.compress(content), "gzip"
        if "ranges" in style and (start := request.http_range.start) is not None:
            if start >= len(content):
                return web.Response(status=416)
            response.set_status(206)
            total = len(content) if "gzip" in style else "*"
            response.headers["Content-Range"] = f"bytes {start}-{len(content) - 1}/{total}"
            content = content[start:]
        if "gzip" in style:
            response.content_length = len(content)
        await response.prepare(request)
        await response.write(content)
        return response

    return intercept


STYLES = ["chunked", "ranges", "gzip", "gzip ranges"]


@pytest.mark.parametrize("style", STYLES)
async def test_file_without_a_size_is_published_and_resumed(server, tmp_path, style):
    server.intercept = send_without_size(style)
    await validate_hosted_rows(describe(server), LOCAL)
    (tmp_path / "training").mkdir()
    (tmp_path / "training" / FIRST).with_suffix(".part").write_bytes(CONTENTS[0][:700])
    server.requests.clear()
    assert (await pull(server))[0] == CONTENTS
    ranges = [byte_range for name, byte_range in server.requests if name == FIRST]
    assert ranges == (["bytes=700-", ""] if style == "gzip ranges" else ["bytes=700-"])


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (PAGE, "web page"),
        (CONTENTS[0][:5_250], "5,250 instead"),
        (b"", " 0 instead"),
        (CONTENTS[0] * 2, "another file"),
    ],
    ids=["page", "half", "empty", "longer"],
)
async def test_publishing_notices_a_wrong_file_without_a_size(server, style, content, cause):
    server.intercept = send_without_size(style, lambda _: content)
    with pytest.raises(Invalid, match=f"{cause}.*Upload all files") as caught:
        await validate_hosted_rows(describe(server), LOCAL)
    assert caught.value.has_own_remedy


async def test_web_page_does_not_replace_a_partial_download(server, tmp_path):
    server.intercept, part = send_without_size("chunked", lambda _: PAGE), tmp_path / "training" / FIRST
    part.parent.mkdir()
    part.with_suffix(".part").write_bytes(CONTENTS[0][:700])
    with pytest.raises(Invalid, match=r"web page.*by hand"):
        await pull(server)
    assert part.with_suffix(".part").read_bytes() == CONTENTS[0][:700]


async def test_files_that_were_copied_by_hand_need_no_request(server, tmp_path):
    server.folder.rename(tmp_path / "training")
    assert ((await pull(server))[0], server.requests) == (CONTENTS, [])


async def test_second_pull_into_a_folder_names_the_first(server):
    entered, may_continue = asyncio.Event(), asyncio.Event()

    async def hold(*_):
        entered.set()
        await may_continue.wait()

    server.intercept = hold
    first = asyncio.create_task(pull(server))
    await entered.wait()
    with pytest.raises(Retry, match="another pull"):
        await pull(server)
    may_continue.set()
    assert (await first)[0] == CONTENTS


@pytest.fixture
def waits(monkeypatch):
    """The seconds of each pause between tries, which takes no time."""
    seconds = []

    async def record(delay):
        seconds.append(delay)

    monkeypatch.setattr(hosted_requests, "sleep", record)
    return seconds


@pytest.mark.parametrize(
    ("status", "retry_after", "seconds"),
    [
        (429, "60", 60),
        (503, "900", 900),
        (403, "7", 7),
        (429, "Wed, 21 Oct 2026 07:30:00 GMT", 120),
        (503, "Wed Oct 21 07:30:00 2026", 120),
        (429, "Wed, 21 Oct 2020 07:30:00 GMT", 0),
        (429, "-5", 0),
        (429, "nan", 0),
    ],
)
async def test_download_waits_as_long_as_the_server_asks(server, waits, status, retry_after, seconds):
    async def refuse_once(*_):
        headers = {"Retry-After": retry_after, "Date": "Wed, 21 Oct 2026 07:28:00 GMT"}
        return None if waits else web.Response(status=status, headers=headers)

    server.intercept, warnings = refuse_once, []
    with print_warnings(warnings.append):
        assert (await pull(server))[0] == CONTENTS
    assert (waits, len(warnings)) == ([seconds], 1 if seconds else 0)


async def test_download_names_its_client_and_outlasts_the_five_minute_limit_of_hugging_face(server, waits):
    agents = set()

    async def limit(request, _content):
        agents.add(request.headers["User-Agent"])
        left = 290 - sum(waits)
        return web.Response(status=429, headers={"ratelimit": f'"resolvers";r=0;t={left:.0f}'}) if left > 0 else None

    server.intercept = limit
    assert (await pull(server))[0] == CONTENTS
    assert (waits, agents) == ([290], {f"zarathustra/{VERSION}"})


@pytest.mark.parametrize(
    "retry_after", ["901", "9" * 400, "Fri, 31 Dec 9999 23:59:59 GMT"], ids=["901", "huge", "date"]
)
async def test_check_that_a_long_rate_limit_has_stopped_continues_with_the_next_file(server, waits, retry_after):
    async def refuse_first_file(request, _content):
        is_limited = request.match_info["name"] == FIRST
        return web.Response(status=429, headers={"Retry-After": retry_after}) if is_limited else None

    server.intercept = refuse_first_file
    with pytest.raises(Retry, match=r"asks to wait.*Repeat the command later"):
        await validate_hosted_rows(describe(server), LOCAL)
    server.intercept = None
    for expected in (2, 4):  # the index and the remaining file, and after that success everything again
        server.requests.clear()
        await validate_hosted_rows(describe(server), LOCAL)
        assert len(server.requests) == expected
    assert waits == []


async def test_check_passes_a_server_that_allows_one_request_in_each_window(server, waits):
    used_windows = set()

    async def limit(*_):
        if len(waits) in used_windows:
            return web.Response(status=429, headers={"Retry-After": "600"})
        used_windows.add(len(waits))
        return None

    server.intercept = limit
    await validate_hosted_rows(describe(server), LOCAL)
    assert waits == [600] * 3


@pytest.mark.parametrize("name", [INDEX.summarize().index_name, FIRST], ids=["index", "file"])
async def test_dripping_response_ends_the_command(server, monkeypatch, name):
    async def drip(request, _content):
        if request.match_info["name"] == name:
            response = web.StreamResponse()
            await response.prepare(request)
            while True:  # until the client has left
                await response.write(b" ")
                await asyncio.sleep(0.02)

    monkeypatch.setattr(hosted_files, "STALL_SECONDS", 0.2)
    server.intercept = drip
    for command in (pull(server), validate_hosted_rows(describe(server), LOCAL)):
        with pytest.raises(Retry, match="too slow"):
            await command


@pytest.fixture(params=["http", "https"])
async def company(request, server, tmp_path, monkeypatch):
    """The server at a name that only the proxy can resolve, and that proxy. HTTPS uses the company's own authority."""
    certificates, tls = make_certificates(tmp_path / "tls", "files.example"), None
    if request.param == "https":
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(certificates.cert_file, certificates.key_file)
    if tls:
        monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(certificates.ca_file))
    async with serve_folder(server.folder, tls) as files, serve_proxy(URL(files.url).port) as proxy:
        files.url = str(URL(files.url).with_host("files.example"))
        monkeypatch.setenv(f"{request.param.upper()}_PROXY", f"http://ada:s3cret/%40@{proxy.address}")
        yield files, proxy


async def test_rows_are_checked_and_pulled_through_the_proxy(company):
    (files, proxy), seen = company, []

    async def record(request, _content):
        seen.append("Proxy-Authorization" in request.headers)

    files.intercept = record
    await validate_hosted_rows(describe(files), PUBLIC)
    assert (await pull(files, PUBLIC))[0] == CONTENTS
    is_tunnel = files.url.startswith("https")
    assert proxy.heads[0].startswith("CONNECT files.example:" if is_tunnel else "GET http://files.example:")
    assert all(f"Basic {b64encode(b'ada:s3cret/@').decode()}" in head for head in proxy.heads)
    assert set(seen) == {not is_tunnel}  # this proxy does not remove the header from a plain request


async def test_refusal_by_the_proxy_is_explained_without_the_password(company, waits):
    files, proxy = company
    for status, cause in (("407 No", "user name and password"), ("403 No", "your proxy")):
        proxy.refusals = [status]
        with pytest.raises(Invalid, match=f"{cause}.*by hand.*proxy=http://{proxy.address}") as caught:
            await pull(files, PUBLIC)
        assert "s3cret" not in "".join(traceback.format_exception(caught.value))
    proxy.refusals = ["429 Slow down\r\nRetry-After: 3"]
    assert ((await pull(files, PUBLIC))[0], waits) == (CONTENTS, [3])


@pytest.mark.parametrize("company", ["https"], indirect=True)
async def test_unknown_authority_is_refused_with_the_variable_to_set(company, monkeypatch, tmp_path):
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(tmp_path / "missing.pem"))
    warnings = []
    with print_warnings(warnings.append), pytest.raises(Invalid, match="SSL_CERT_FILE") as caught:
        await validate_hosted_rows(describe(company[0]), PUBLIC)
    assert "Upload" not in caught.value.message
    assert warnings[0].startswith("REQUESTS_CA_BUNDLE is ignored")


@pytest.mark.parametrize("company", ["http"], indirect=True)
async def test_proxy_is_skipped_for_loopback_exceptions_and_socks(company, server, names, monkeypatch):
    (files, proxy), names["files.example"], warnings = company, "127.0.0.1", []
    await validate_hosted_rows(describe(server), LOCAL)
    monkeypatch.setenv("no_proxy", ".example")
    await validate_hosted_rows(describe(files), LOCAL)
    with pytest.raises(Invalid, match="not a public address"):
        await validate_hosted_rows(describe(files), PUBLIC)
    monkeypatch.delenv("no_proxy")
    monkeypatch.setenv("http_proxy", f"socks5://ada:s3cret@{proxy.address}")
    with print_warnings(warnings.append):
        await validate_hosted_rows(describe(files), LOCAL)
    assert (proxy.heads, len(warnings), "s3cret" in warnings[0]) == ([], 1, False)


@pytest.mark.parametrize("company", ["http"], indirect=True)
@pytest.mark.parametrize(
    ("host", "is_intranet"),
    [
        *((host, True) for host in ("10.0.0.5", "[fd00::5]", "wiki.example", "wiki", "wiki.internal.")),
        *((host, False) for host in ("2130706433", "0x7f.1", "a.localhost", "%31%32%37.0.0.1", "own.example")),
    ],
)
async def test_redirect_through_the_proxy_reaches_the_intranet_only_on_a_private_network(
    company, names, host, is_intranet
):
    files, _ = company
    names |= {"wiki.example": "10.0.0.5", "own.example": "127.0.0.1"}

    async def redirect(request, _content):
        if request.headers["Host"].startswith("files.example"):
            location = f"http://{host}/blobs/{request.match_info['name']}?{SIGNATURE}"
            return web.Response(status=302, headers={"Location": location})
        return None

    files.intercept, private = redirect, replace(PUBLIC, is_private=True)
    for network in [PUBLIC] if is_intranet else [PUBLIC, private]:
        with pytest.raises(Invalid, match="not a public address"):
            await pull(files, network)
    if is_intranet:
        assert (await pull(files, private))[0] == CONTENTS
