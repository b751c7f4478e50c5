"""Tests for the validation of the performer's settings beyond their types."""

import pytest

from services.performer.settings import Settings
from zarathustra.core.errors import Invalid
from zarathustra.runtime.settings import load_settings


@pytest.mark.parametrize(
    ("given", "is_told"),
    [
        ({}, False),
        ({"KEEPER_KEY_FILE": "keeper.json"}, True),
        ({"KEEPER_KEY_FILE": "keeper.json", "KEEPER_KEY_PASSWORD": "secret"}, False),
    ],
    ids=["no key", "key alone", "both"],
)
def test_keeper_key_without_a_password_is_rejected(given: dict[str, str], is_told: bool) -> None:
    with pytest.raises(Invalid) as caught:  # always raises, as required settings are missing
        load_settings(Settings, given)
    assert ("KEEPER_KEY_FILE needs KEEPER_KEY_PASSWORD" in str(caught.value)) is is_told


@pytest.mark.parametrize(("formats", "is_told"), [("evaluator/2,exact,evaluator/3", False), ("evaluator2", True)])
def test_misspelled_format_is_rejected(formats: str, is_told: bool) -> None:
    with pytest.raises(Invalid) as caught:
        load_settings(Settings, {"FORMATS": formats})
    assert ("FORMATS has" in str(caught.value)) is is_told
