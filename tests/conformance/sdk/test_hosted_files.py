"""Downloads and checks of the files on a host's server, which may be slow, wrong or hostile."""

import json
from dataclasses import replace
from hashlib import sha256
from random import Random

import pytest

from tests.kit.chain.deployment import DEPLOYMENT
from tests.kit.file_server import serve_folder
from zarathustra.core.backoff import Backoff
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.formats.hosted_rows import LINK, HostedFile, HostedRows, Index, parse_index
from zarathustra.formats.metadata import DatasetInfo, Metadata, parse_metadata, restore_terms
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects import hosted_files
from zarathustra.sdk.projects.hosted_files import validate_hosted_rows
from zarathustra.sdk.training.all_rows import download_hosted_rows
from zarathustra.telemetry.progress import watch_transfers

LOCAL = Network(("http://127.0.0.1:8545",), "", replace(DEPLOYMENT, chain_id=31_337))
PUBLIC = Network(("https://rpc.example",), "", replace(DEPLOYMENT, chain_id=1))
CONTENTS = [Random(seed).randbytes(10_500) for seed in range(2)]
HASHES = bytes(16 * 6)
FILES = [HostedFile(sha256(content).hexdigest(), 3, len(content)) for content in CONTENTS]
INDEX = Index(FILES, sha256(HASHES).hexdigest(), ["x"])
FIRST = FILES[0].name


@pytest.fixture
async def server(tmp_path, monkeypatch):
    monkeypatch.setattr(hosted_files, "RETRY_BACKOFF", Backoff(0))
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
