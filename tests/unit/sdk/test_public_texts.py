"""Tests that a pasted account secret is refused before a public text is sent anywhere."""

import pytest

from zarathustra.core.errors import Invalid
from zarathustra.sdk.competitions.entrant.registration import EntryOptions
from zarathustra.sdk.competitions.write_ups import attach_write_up
from zarathustra.sdk.publishing.announcements import post_announcement
from zarathustra.signing.account_secret import format_secret
from zarathustra.signing.keys import EcdsaSecretKey

SECRET = format_secret(EcdsaSecretKey.from_int(7))


@pytest.mark.parametrize("publish", [attach_write_up, post_announcement])
async def test_post_with_a_secret_is_refused_without_a_connection(publish):
    with pytest.raises(Invalid, match="contains an account secret") as caught:
        await publish(None, 1, f'My notebook:\naccount = zarathustra.connect(url, secret="{SECRET}")')
    assert SECRET not in str(caught.value)


def test_note_may_mention_the_prefix_but_not_a_key():
    assert EntryOptions(note="secrets start with zsecret1_").note
    with pytest.raises(Invalid, match="contains an account secret"):
        EntryOptions(note=SECRET.upper()[:-8])
