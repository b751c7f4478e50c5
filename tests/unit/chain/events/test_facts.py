"""Tests that the fast log decoder accepts no malformed log that the general decoder rejects."""

import pytest

from zarathustra.chain import abi
from zarathustra.chain.abi import decode_fact, load_abi
from zarathustra.chain.events.facts import build_fact_decoder
from zarathustra.core.errors import Retry

REVEALED = load_abi(abi.MODEL_SUBMISSION).get_event("SubmissionRevealed")  # two topics, and a CID as bytes
TOPICS = [REVEALED.hash, bytes(32), bytes(32)]


def word(number: int) -> bytes:
    return number.to_bytes(32)


CID = b"bafk".ljust(32, b"\0")


@pytest.mark.parametrize(
    ("topics", "data"),
    [
        (TOPICS[:2], word(32) + word(4) + CID),
        ([*TOPICS, bytes(32)], word(32) + word(4) + CID),
        (TOPICS, word(32)[:-1]),
        (TOPICS, word(0) + word(4) + CID),
        (TOPICS, word(4) + word(4) + CID),
        (TOPICS, word(64) + word(4) + CID),
        (TOPICS, word(2**255) + word(4) + CID),
        (TOPICS, word(32) + word(33) + CID),
        (TOPICS, word(32) + word(4) + CID[:-1] + b"x"),
        (TOPICS, word(32) + word(4) + CID[:4]),
    ],
    ids=[
        "too few topics",
        "too many topics",
        "part of a word",
        "points at itself",
        "points into the head",
        "points behind the length",
        "points nowhere",
        "longer than the data",
        "padding is not empty",
        "padding is missing",
    ],
)
def test_fast_decoder_handles_unusual_logs_like_the_general_decoder(topics: list[bytes], data: bytes) -> None:
    try:
        expected = decode_fact(REVEALED, topics, data)
    except Retry:
        with pytest.raises(Retry):
            build_fact_decoder(REVEALED)(topics, data)
    else:
        assert build_fact_decoder(REVEALED)(topics, data) == expected
