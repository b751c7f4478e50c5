"""Tests the parser of `Retry-After` and `RateLimit`."""

import pytest

from zarathustra.system.retry_after import MAX_RETRY_AFTER_SECONDS, parse_retry_after

NOW = "Wed, 21 Oct 2026 07:28:00 GMT"


@pytest.mark.parametrize(
    ("text", "date", "seconds"),
    [
        ("30", "", 30),
        ("0", "", 0),
        ("9" * 400, "", MAX_RETRY_AFTER_SECONDS),
        ("Wed, 21 Oct 2026 07:28:10 GMT", NOW, 10),
        ("Wed, 21 Oct 2026 09:28:10 +0200", NOW, 10),
        ("Wed Oct 21 07:28:10 2026", NOW, 10),
        ("Wed, 21 Oct 2026 07:27:50 GMT", NOW, 0),
        ("Wed, 21 Oct 2020 07:28:10 GMT", "", 0),
        ("Fri, 31 Dec 9999 23:59:59 GMT", "", MAX_RETRY_AFTER_SECONDS),
        (f"Wed, 21 Oct {'9' * 30} 07:28:10 GMT", NOW, None),
        *((text, NOW, None) for text in ("soon", "-5", "nan", "²", "")),
    ],
)
def test_number_or_date_is_parsed_to_seconds(text: str, date: str, seconds: float | None) -> None:
    assert parse_retry_after({"Retry-After": text, "Date": date}) == seconds


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ('"resolvers";r=0;t=280', 280),
        ('"api"; t=55; r=0; pk=:YQ==:', 55),
        ('"minute";r=0;t=20, "hour";r=0;t=900, "day";r=7;t=80000', 900),
        (f'"api";r=0;t={"9" * 5000}', MAX_RETRY_AFTER_SECONDS),
        *((text, None) for text in ('"api";r=499;t=55', '"api";r=0', '"api";r=0;t=-5', "t=55")),
    ],
    ids=lambda value: str(value)[:30],
)
def test_exhausted_quota_asks_to_wait_for_its_reset(text: str, seconds: float | None) -> None:
    assert parse_retry_after({"RateLimit": text}) == seconds
    assert parse_retry_after({"RateLimit": text, "Retry-After": "3"}) == 3
