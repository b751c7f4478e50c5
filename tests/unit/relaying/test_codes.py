"""Tests that clients recognize the refusals of every release of the relayer."""

import pytest

from zarathustra.relaying.codes import Refusal, find_refusal


@pytest.mark.parametrize(
    ("refusal", "released_text"),
    [
        (Refusal.LATER_CHOICE, "the account has signed a later choice"),
        (Refusal.LATER_MESSAGE, "the account has signed a later message"),
    ],
)
def test_released_relayers_and_clients_are_understood_by_their_sentences(refusal, released_text):
    assert find_refusal("", released_text) is refusal
    assert released_text in refusal.build_error("an explanation").message


def test_code_decides_whatever_the_sentence_says():
    assert find_refusal("later_choice", Refusal.LATER_MESSAGE.text) is Refusal.LATER_CHOICE
    assert find_refusal("from_a_later_release", Refusal.LATER_MESSAGE.text) is None
    assert find_refusal("", "the name Ada is taken") is None
