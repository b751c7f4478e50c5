"""Tests of the checks on e-mail addresses and webhook URLs. Nothing here opens a connection."""

import pytest

from services.relayer.revisions import validate_time
from services.relayer.subscriptions import EMAIL, validate_webhook
from zarathustra.core.errors import Invalid


@pytest.mark.parametrize("text", ["a@b.org,c@d.org", "a@b.org\nBcc: c@d.org", "a@b.org&bcc=c", "A <a@b.org>", "a@b"])
def test_address_cannot_add_recipients(text):
    assert EMAIL.fullmatch("ada.l+ml@mail.example.org")
    assert not EMAIL.fullmatch(text)


@pytest.mark.parametrize(
    "url",
    [
        "http://example.org/",
        "https://127.0.0.1/",
        "https://[::1]/",
        "https://2130706433/",
        "https://user:password@example.org/",
        "https://example.org:99999/",
        "https://a..b/",
        "https://[",
        "example.org",
    ],
)
def test_private_or_malformed_webhook_is_rejected(url):
    validate_webhook("https://example.org/hook?token=1", ())
    with pytest.raises(Invalid):
        validate_webhook(url, ())


@pytest.mark.parametrize(("time", "text"), [(999_999, "later message"), (2_000_000, "check your clock")])
def test_replayed_or_postdated_message_is_rejected(time, text):
    validate_time(1_000_000, 1_000_000, 1_000_000)
    with pytest.raises(Invalid, match=text):
        validate_time(time, 1_000_000, 1_000_000)
