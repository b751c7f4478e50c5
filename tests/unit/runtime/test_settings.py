"""Tests for loading settings from the environment: all types, all errors at once, and no leaked secrets."""

import dataclasses
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from services.aggregator.settings import Settings as AggregatorSettings
from services.evaluator.settings import Settings as EvaluatorSettings
from services.indexer.settings import Settings as IndexerSettings
from services.notifier.settings import Settings as NotifierSettings
from services.performer.settings import Settings as PerformerSettings
from services.store.settings import Settings as StoreSettings
from services.validator.settings import Settings as ValidatorSettings
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address
from zarathustra.core.unknown_keys import NEARLY_THE_SAME, find_intended_key
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import (
    Secret,
    list_unknown,
    list_variables,
    load_settings,
    public_fields,
)

PASSWORD = "correct horse battery staple"
CLIENT = {"PROFILE", "NETWORK", "TICKETS", "KEY_FILE", "KEY_PASSWORD_FILE", "PINNING_URL", "PINNING_TOKEN_FILE"}
SERVICES = (
    AggregatorSettings,
    EvaluatorSettings,
    IndexerSettings,
    NotifierSettings,
    PerformerSettings,
    StoreSettings,
    ValidatorSettings,
)


@dataclass(frozen=True)
class Everything:
    """Settings class with one field of every supported type."""

    a_text: str
    a_number: int
    a_ratio: float
    a_switch: bool
    a_path: Path
    a_list: tuple[str, ...]
    a_secret: Secret
    an_address: Address
    maybe_text: str | None = None
    maybe_number: int | None = None
    maybe_path: Path | None = None
    maybe_secret: Secret | None = None


@dataclass(frozen=True)
class Numbers:
    retries: int
    seconds: float = 2.0


@dataclass(frozen=True)
class Keys:
    api_key: Secret
    spare_key: Secret | None = None


@dataclass(frozen=True)
class Login:
    key_password: Secret | None = None


COMPLETE = {
    "A_TEXT": "some text",
    "A_NUMBER": "-7",
    "A_RATIO": "0.25",
    "A_SWITCH": "TRUE",
    "A_PATH": "/var/lib/zarathustra",
    "A_LIST": "http://a, http://b ,",
    "A_SECRET": PASSWORD,
    "AN_ADDRESS": "0x" + "Ab" * 20,
}


def refuse(settings_class: type, environ: dict[str, str]) -> str:
    """Load settings from an invalid environment and return the error message."""
    with pytest.raises(Invalid) as caught:
        load_settings(settings_class, environ)
    assert caught.value.reason is Reason.BAD_SETTING
    return caught.value.message


def test_every_setting_type_is_parsed() -> None:
    extra = {"MAYBE_TEXT": "x", "MAYBE_NUMBER": "3", "MAYBE_PATH": "/x", "MAYBE_SECRET": "y"}
    assert load_settings(Everything, COMPLETE | extra) == Everything(
        a_text="some text",
        a_number=-7,
        a_ratio=0.25,
        a_switch=True,
        a_path=Path("/var/lib/zarathustra"),
        a_list=("http://a", "http://b"),
        a_secret=Secret(PASSWORD),
        an_address=Address(b"\xab" * 20),
        maybe_text="x",
        maybe_number=3,
        maybe_path=Path("/x"),
        maybe_secret=Secret("y"),
    )


@pytest.mark.parametrize(("text", "expected"), [("true", True), ("False", False), ("FALSE", False)])
def test_boolean_setting_accepts_true_and_false(text: str, expected: bool) -> None:
    assert load_settings(Everything, COMPLETE | {"A_SWITCH": text}).a_switch is expected


def test_error_lists_all_missing_required_variables() -> None:
    message = refuse(Everything, {})
    missing = {part.removesuffix(" is missing") for part in message.split("; ")}
    assert missing == set(COMPLETE)


@pytest.mark.parametrize(
    ("variable", "text"),
    [
        ("A_NUMBER", "seven"),
        ("A_NUMBER", "7.0"),
        ("A_RATIO", "a quarter"),
        ("A_SWITCH", "1"),
        ("A_SWITCH", "yes"),
        ("AN_ADDRESS", "0x1234"),
        ("AN_ADDRESS", "zz" * 20),
        ("MAYBE_NUMBER", "x"),
    ],
)
def test_error_names_the_malformed_variable(variable: str, text: str) -> None:
    assert refuse(Everything, COMPLETE | {variable: text}).startswith(f"{variable} cannot be read")


def test_missing_and_conflicting_settings_are_reported_in_one_message() -> None:
    given = {"KAFKA_SECURITY_PROTOCOL": "SASL_SSL", "KEEPER_KEY_FILE": "keeper.json", "POLL_SECONDS": "often"}
    message = refuse(PerformerSettings, given)
    for expected in (
        "ETH_RPC_URLS is missing",
        "POLL_SECONDS cannot be read",
        "SASL_SSL: the SASL mechanism is missing; the user name is missing",
        "KEEPER_KEY_FILE needs KEEPER_KEY_PASSWORD",
    ):
        assert expected in message


def test_empty_variable_counts_as_missing() -> None:
    assert refuse(Numbers, {"RETRIES": ""}) == "RETRIES is missing"
    assert load_settings(Numbers, {"RETRIES": "1", "SECONDS": ""}).seconds == 2.0


@pytest.mark.parametrize("end", ["\r", "\r\n", " ", "\t"])
def test_trailing_whitespace_is_stripped(end: str) -> None:
    """A trailing carriage return in a path must not select a new, empty slashing-protection database."""
    assert load_settings(
        Everything,
        {name: text + end for name, text in COMPLETE.items() if name != "A_SECRET"} | {"A_SECRET": PASSWORD + "\r"},
    ) == load_settings(Everything, COMPLETE)
    assert refuse(Numbers, {"RETRIES": end}) == "RETRIES is missing"


@pytest.mark.parametrize("password", ["x ", " x", "x\t", '"x', "it's"])
def test_password_keeps_spaces_or_a_lone_quote_from_variable_and_file(password: str, tmp_path: Path) -> None:
    (tmp_path / "password").write_text(f"{password}\r\n")
    for given in ({"KEY_PASSWORD": f"{password}\r\n"}, {"KEY_PASSWORD_FILE": f'"{tmp_path}/password"'}):
        assert load_settings(Login, given).key_password == Secret(password)


@pytest.mark.parametrize("form", ['"{}"', "'{}'", "“{}”", ' "{}" \r'])
def test_surrounding_quotes_left_by_docker_are_stripped(form: str) -> None:
    quoted = {name: form.format(text) for name, text in (COMPLETE | {"MAYBE_TEXT": ""}).items()}
    assert load_settings(Everything, quoted) == load_settings(Everything, COMPLETE)
    assert load_settings(Login, {"KEY_PASSWORD": form.format("")}).key_password is None


@pytest.mark.parametrize("variable", ["A_PATH", "A_LIST", "A_SECRET"])
@pytest.mark.parametrize("text", ['"hunter2', '"hunter2","b"', '"hunter2" # comment', "'hunter2\""])
def test_stray_quotes_are_rejected_without_showing_the_value(variable: str, text: str) -> None:
    message = refuse(Everything, COMPLETE | {variable: text})
    assert message == f"{variable} cannot be read: the value has stray quotes: write it without any"


def test_quoted_password_is_rejected_unless_it_comes_from_a_file(tmp_path: Path) -> None:
    message = refuse(Login, {"KEY_PASSWORD": '"hunter2"'})
    assert "KEY_PASSWORD_FILE" in message
    assert "hunter2" not in message
    (tmp_path / "password").write_text('"hunter2"\n')
    assert load_settings(Login, {"KEY_PASSWORD_FILE": f"{tmp_path}/password"}).key_password == Secret('"hunter2"')


@pytest.mark.parametrize("variable", ["A_TEXT", "A_PATH", "MAYBE_PATH"])
@pytest.mark.parametrize("mark", ["\u200b", "\ufeff", "\r"])
def test_error_names_the_variable_with_an_invisible_character(variable: str, mark: str) -> None:
    assert refuse(Everything, COMPLETE | {variable: f"/z/vo{mark}tes"}).startswith(f"{variable} cannot be read")


@pytest.mark.parametrize("text", ["nan", "inf", "-inf"])
def test_non_finite_number_is_rejected(text: str) -> None:
    assert refuse(Numbers, {"RETRIES": "1", "SECONDS": text}).startswith("SECONDS cannot be read")


# ---- secrets


@pytest.mark.parametrize(
    ("name", "end"), [("API_KEY_FILE", ""), ("API_KEY_FILE", "\r"), ("ZARATHUSTRA_API_KEY_FILE", "")]
)
def test_secret_is_read_from_a_file_instead_of_the_variable(tmp_path: Path, name: str, end: str) -> None:
    """The file name may end in a Windows line ending."""
    file = tmp_path / "key"
    file.write_text(f"{PASSWORD}\n", encoding="utf-8")
    given = {name: f"{file}{end}", "API_KEY": "other", "SPARE_KEY_FILE": str(file)}
    assert load_settings(Keys, given) == Keys(Secret(PASSWORD), Secret(PASSWORD))


def test_error_for_a_missing_secret_file_names_the_variable(tmp_path: Path) -> None:
    assert refuse(Keys, {"API_KEY_FILE": str(tmp_path / "nothing")}).startswith("API_KEY cannot be read")


def test_error_for_a_binary_secret_file_names_the_variable_and_hides_the_content(tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_bytes(b"hunter2 \xff\xfe")
    message = refuse(Keys, {"API_KEY_FILE": str(file)})
    assert message.startswith("API_KEY cannot be read")
    assert "hunter2" not in message


def test_empty_secret_file_counts_as_missing(tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_text("\n", encoding="utf-8")
    assert refuse(Keys, {"API_KEY_FILE": str(file)}) == "API_KEY is missing"


def test_empty_secret_file_variable_counts_as_unset() -> None:
    assert load_settings(Keys, {"API_KEY_FILE": "", "API_KEY": "x"}).api_key.reveal() == "x"


def test_non_secret_setting_is_never_read_from_a_file(tmp_path: Path) -> None:
    assert refuse(Numbers, {"RETRIES_FILE": str(tmp_path)}) == "RETRIES is missing"

    @dataclass(frozen=True)
    class Places:
        place: str
        place_file: Path

    assert load_settings(Places, {"PLACE": "here", "PLACE_FILE": str(tmp_path)}) == Places("here", tmp_path)


@pytest.mark.parametrize("show", [repr, str, lambda secret: f"{secret}", lambda secret: f"{secret!r}"])
def test_secret_is_masked_in_every_string_representation(show: Any) -> None:
    assert show(Secret(PASSWORD)) == "***"
    assert PASSWORD not in show(Keys(Secret(PASSWORD)))


def test_public_fields_mask_secrets_and_show_other_settings() -> None:
    shown = public_fields(load_settings(Everything, COMPLETE))
    assert shown["a_secret"] == "***"
    assert shown["a_number"] == "-7"
    assert PASSWORD not in str(shown)
    assert set(shown) == {field.name for field in dataclasses.fields(Everything)}


# ---- names


def test_prefixed_variable_sets_the_same_setting() -> None:
    assert load_settings(Numbers, {"ZARATHUSTRA_RETRIES": "3"}).retries == 3


def test_setting_from_a_later_release_is_ignored_and_reported() -> None:
    environ = {"RETRIES": "3", "ZARATHUSTRA_RETRIES": "3", "ZARATHUSTRA_TOPICS_PROFILE": "test"}
    assert load_settings(Numbers, environ).retries == 3
    assert list_unknown(Numbers, environ) == ["ZARATHUSTRA_TOPICS_PROFILE"]


@pytest.mark.parametrize("name", ["RETRIE", "ZARATHUSTRA_RETRIESS", "SECOND", "SECCONDS"])
def test_misspelt_setting_is_rejected_with_a_hint(name: str) -> None:
    message = refuse(Numbers, {"RETRIES": "3", name: "4"})
    assert message.startswith(f"{name} is not a setting of this service (did you mean ")


def test_system_and_cli_variables_are_ignored() -> None:
    others = {"PATH": "/bin", "HTTP_PROXY": "x", "KAFKA_HOME": "x", "ZARATHUSTRA_NETWORK": "network.json"}
    assert load_settings(Numbers, {"RETRIES": "3"} | others).retries == 3


def test_prefixed_and_unprefixed_values_must_agree() -> None:
    assert load_settings(Numbers, {"RETRIES": "3", "ZARATHUSTRA_RETRIES": "3"}).retries == 3
    assert "RETRIES is given twice" in refuse(Numbers, {"RETRIES": "3", "ZARATHUSTRA_RETRIES": "4"})


def test_setting_of_one_service_is_not_treated_as_a_typo_by_another() -> None:
    """Several services may share one environment, which may also hold the CLI's variables."""
    for settings_class in SERVICES:
        known = list_variables(settings_class)
        others = CLIENT.union(*map(list_variables, SERVICES)) - known
        slips = {name: find_intended_key(name, known, alike=NEARLY_THE_SAME) for name in others}
        assert not any(slips.values()), slips


# ---- settings of the services


def test_bus_credentials_follow_the_settings() -> None:
    given = {"KAFKA_BOOTSTRAP_SERVERS": "127.0.0.1:9092"}
    login = {"KAFKA_SECURITY_PROTOCOL": "SASL_SSL", "KAFKA_SASL_MECHANISM": "PLAIN", "KAFKA_SASL_USERNAME": "alice"}
    assert load_settings(BusSettings, given).bus_access == BusAccess("127.0.0.1:9092")
    by_password = load_settings(BusSettings, {**given, **login, "KAFKA_SASL_PASSWORD": PASSWORD})
    assert by_password.bus_access.password == PASSWORD


@pytest.mark.parametrize("settings_class", SERVICES, ids=lambda settings_class: settings_class.__module__)
def test_every_service_reports_all_required_variables_in_an_empty_environment(settings_class: type) -> None:
    """Also checks that every field type has a parser, because an unknown type raises KeyError here."""
    fields = dataclasses.fields(settings_class)
    required = {field.name.upper() for field in fields if field.default is dataclasses.MISSING}
    if required:
        message = refuse(settings_class, {})
        missing = {part.removesuffix(" is missing") for part in message.split("; ") if part.endswith(" is missing")}
        assert missing == required
    with suppress(Invalid):  # some settings are mutually exclusive
        load_settings(settings_class, {field.name.upper(): find_text(str(field.type)) for field in fields})


def find_text(kind: str) -> str:
    """Return a valid value for a setting of the given type."""
    texts = {"Address": "11" * 20, "bool": "true", "Protocol": "SSL", "Mechanism": "PLAIN"}
    return next((text for name, text in texts.items() if name in kind), "1")


def test_each_address_in_a_list_is_parsed() -> None:
    @dataclasses.dataclass(frozen=True)
    class Settings:
        some: tuple[Address, ...]

    one, two = "0x" + "ab" * 20, "cd" * 20
    assert load_settings(Settings, {"SOME": f"{one}, {two}"}).some == (Address(b"\xab" * 20), Address(b"\xcd" * 20))
    assert "SOME cannot be read" in refuse(Settings, {"SOME": f"{one},beef"})


@pytest.mark.parametrize("settings_class", SERVICES, ids=lambda settings_class: settings_class.__module__)
def test_services_listen_on_localhost_by_default(settings_class: type) -> None:
    defaults = {field.name: field.default for field in dataclasses.fields(settings_class)}
    listening = {name: value for name, value in defaults.items() if "listen" in name and value is not None}
    assert listening
    assert all(str(value).startswith(("127.0.0.1:", "unix:", "tcp:127.0.0.1:")) for value in listening.values())
