"""Tests of the directory of gateways, and of matching a handshake against it."""

import json
from collections.abc import Mapping, Sequence
from random import Random

import pytest

from zarathustra.core.digests import Domain
from zarathustra.core.errors import Invalid, Retry
from zarathustra.core.reasons import Reason
from zarathustra.core.task import Operator, OperatorSet
from zarathustra.core.types import Address, BlsPublicKey, OperatorId, SetVersion, Slot, Wei
from zarathustra.gateways.directory import build_directory, count_hosts, fetch_directory, normalize_url
from zarathustra.gateways.handshake import Handshake, confirm_peer, parse_handshake

A, B, C, D = (OperatorId(bytes([number]) * 20) for number in range(1, 5))
DOMAIN = Domain(1, Address(b"\x09" * 20))


def build_set(stakes: Mapping[OperatorId, int], version: int = 1) -> OperatorSet:
    key = BlsPublicKey(bytes(48))
    operators = (Operator(Slot(slot), one, Wei(stake), key) for slot, (one, stake) in enumerate(stakes.items()))
    return OperatorSet(SetVersion(version), tuple(operators))


async def test_only_members_of_the_latest_three_sets_are_listed_with_their_latest_stake() -> None:
    sets = [{A: 9}, {B: 8, C: 7}, {C: 6}, {C: 5, D: 4}]

    class Chain:
        async def fetch_latest_version(self) -> SetVersion:
            return SetVersion(len(sets))

        async def fetch_operator_set(self, version: SetVersion) -> OperatorSet:
            return build_set(sets[version - 1], version)

    async def fetch_urls(_operators: Sequence[OperatorId]) -> Mapping[OperatorId, str]:
        return {A: "https://a.test", B: "https://b.test", C: "https://c.test", D: ""}

    directory = await fetch_directory(Chain(), fetch_urls)

    assert [(peer.url, peer.stake) for peer in directory.peers] == [("https://c.test", 5), ("https://b.test", 0)]
    assert (directory.total_stake, directory.members) == (9, {B, C, D})
    assert [peer.url for peer in directory.without([C]).peers] == ["https://b.test"]


def test_host_that_serves_several_operators_counts_once() -> None:
    urls = {A: "https://one.test", B: "HTTPS://ONE.test:443/", C: "https://one.test:8443/c", D: "https://two.test"}
    peers = build_directory([build_set({A: 3, B: 3, C: 2, D: 1})], urls).peers

    assert [peer.operators for peer in peers] == [{A, B}, {C}, {D}]
    assert count_hosts(peers) == 2


@pytest.mark.parametrize(
    "url",
    [
        *("", "a.test", "ftp://a.test", "https://", "https://u:p@a.test", "https://a.test?x=1", "https://a.test/#x"),
        *("https://a.test:99999", "https://[", "https://a.test/\n", "https://ä.test", "https://a.test/" + "x" * 256),
        *("https://[]@", "https://[:]", "https://[:v]", "https://[...::1]"),
        *("https://<!channel>", "https://a<!here>.test", "https://`a`.test", "https://[2001:db8::1%<!channel>]"),
    ],
)
def test_malformed_url_is_rejected_and_left_out_of_the_directory(url: str) -> None:
    with pytest.raises(Invalid):
        normalize_url(url)
    assert build_directory([build_set({A: 1})], {A: url}).peers == ()


def test_no_published_text_breaks_the_directory() -> None:
    random, pieces = Random(1), [*"[[]]::@/?#%.\\-0v", "a", "xn--", "::1", "%25", "%00", "443", "99999"]
    for _ in range(5_000):
        url = "https://" + "".join(random.choices(pieces, k=random.randint(1, 6)))
        assert count_hosts(build_directory([build_set({A: 1})], {A: url}).peers) <= 1


def test_peers_are_sampled_by_stake() -> None:
    sets = [build_set({C: 1}), build_set({A: 3 * 10**18, B: 10**18})]
    directory = build_directory(sets, {A: "https://a.test", B: "https://b.test", C: "https://c.test"})
    random = Random(1)
    orders = [directory.shuffle_by_stake(random) for _ in range(1_000)]

    assert 700 < sum(order[0].operators == {A} for order in orders) < 800
    assert all(order[-1].operators == {C} for order in orders)


def test_operator_that_publishes_anothers_url_neither_counts_nor_disables_it() -> None:
    [peer] = build_directory([build_set({A: 1, B: 100})], {A: "https://a.test", B: "https://a.test"}).peers

    assert confirm_peer(peer, Handshake(DOMAIN, frozenset({A, C})), DOMAIN).stakes == {A: 1}


@pytest.mark.parametrize(
    "handshake",
    [Handshake(DOMAIN, frozenset({B})), Handshake(Domain(2, DOMAIN.verifying_contract), frozenset({A}))],
)
def test_handshake_of_another_operator_or_deployment_is_rejected(handshake: Handshake) -> None:
    [peer] = build_directory([build_set({A: 1})], {A: "https://a.test"}).peers
    with pytest.raises(Retry) as raised:
        confirm_peer(peer, handshake, DOMAIN)
    assert raised.value.reason is Reason.WRONG_GATEWAY


def test_handshake_keeps_its_meaning_when_a_later_release_adds_a_key() -> None:
    handshake = Handshake(DOMAIN, frozenset({A, B}))

    assert parse_handshake(json.dumps(handshake.to_json() | {"later": 1}).encode()) == handshake


@pytest.mark.parametrize(
    "change", [{"chainId": "1"}, {"attestationCenter": "0xzz"}, {"operators": [1]}, {"operators": None}]
)
def test_malformed_handshake_is_rejected(change: dict[str, object]) -> None:
    with pytest.raises(Invalid):
        parse_handshake(json.dumps(Handshake(DOMAIN, frozenset({A})).to_json() | change).encode())


@pytest.mark.parametrize(
    ("url", "normalized"),
    [
        ("https://Gate_way-1.test:8443/", "https://gate_way-1.test:8443"),
        ("https://[2001:DB8::1]", "https://[2001:db8::1]"),
        ("https://a.test/<!channel>", "https://a.test/%3C!channel%3E"),
    ],
)
def test_valid_url_is_normalized_without_markup(url: str, normalized: str) -> None:
    assert normalize_url(url) == normalized
