"""`zarathustra dead-letters`: list, show and replay the records in a service's dead-letter queue."""

import asyncio
import json
import re
import time
from collections.abc import Sequence
from textwrap import indent

import click

from zarathustra.bus.dead_letters import build_replay
from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.member import KafkaProducer
from zarathustra.bus.kafka.reading import fetch_records, iter_topic
from zarathustra.bus.records import Delivery, Header
from zarathustra.bus.topics import group_topics
from zarathustra.cli.context import echo_json, echo_rows, format_time, json_option
from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.cli.operator.topics import load_access
from zarathustra.cli.output import echo_plain
from zarathustra.core.errors import Invalid, escape
from zarathustra.core.reasons import Reason

NAME = re.compile(r"([0-9]{1,9})/([0-9]{1,18})")
ROW = "{name:<12}  {time:<16}  {reason:<24}  {source}"
STREAM = "aggregator."  # this consumer group has no retry topic, because it would reject the same record again


@click.group("dead-letters", cls=SectionedGroup)
def dead_letters() -> None:
    """Inspect and replay the Kafka records that a service failed to process.

    GROUP is the service's consumer group, such as `validator.ADDRESS`. A dead letter's name is PARTITION/OFFSET. The
    brokers and credentials come from the KAFKA_… variables in docs/reference/settings.md.
    """


@dead_letters.command("list")
@click.argument("group")
@json_option
def list_letters(group: str, as_json: bool) -> None:
    """List the dead letters of GROUP, oldest first."""
    asyncio.run(_print_letters(load_access(), group, as_json=as_json))


async def _print_letters(access: BusAccess, group: str, *, as_json: bool) -> None:
    """Stream the dead letters to stdout, because the topic may not fit in memory."""
    count = 0
    async for letter in iter_topic(access, group_topics(group).dead_letters):
        count += 1
        described = describe(letter)
        if as_json:
            text = json.dumps(described, indent=2, sort_keys=True)
            click.echo(("[" if count == 1 else ",") + indent(f"\n{text}", "  "), nl=False)
        else:
            if count == 1:
                echo_plain(ROW.format_map({name: name for name in described} | {"time": "time (UTC)"}))
            echo_plain(ROW.format_map(described))
    if as_json:
        click.echo("\n]" if count else "[]")
    elif not count:
        click.echo("no dead letters")


@dead_letters.command()
@click.argument("group")
@click.argument("name")
@json_option
def show(group: str, name: str, as_json: bool) -> None:
    """Show one dead letter of GROUP, with the error and the record's bytes in hexadecimal."""
    (letter,) = asyncio.run(_fetch_letters(load_access(), group, [name]))
    details = {**describe(letter), "key": letter.record.key.hex(), "value": letter.record.value.hex()}
    if as_json:
        echo_json(details)
    else:
        echo_rows({**details, "time": f"{details['time']} UTC"})


@dead_letters.command()
@click.argument("group")
@click.argument("names", metavar="NAME...", nargs=-1, required=True)
@json_option
def replay(group: str, names: tuple[str, ...], as_json: bool) -> None:
    """Send dead letters of GROUP to the service again, after you have fixed their cause. They stay in the list."""
    asyncio.run(_replay(load_access(), group, names))
    if as_json:
        echo_json({"group": group, "replayed": names})
    else:
        click.echo(f"replayed: {' '.join(names)}")


def describe(letter: Delivery) -> dict[str, str]:
    """Return a dead letter's fields for display. They are escaped, because they can contain untrusted text."""
    headers = {name: letter.record.headers.get(name, b"").decode(errors="replace") for name in Header}
    source = f"{headers[Header.SOURCE_TOPIC]} {headers[Header.SOURCE_PARTITION]}/{headers[Header.SOURCE_OFFSET]}"
    described = {
        "name": _format_letter_name(letter),
        "time": format_time(letter.timestamp_ms),
        "reason": headers[Header.CAUSE] or headers[Header.REASON],
        "source": source,
        "error": headers[Header.ERROR],
    }
    return {name: escape(text) for name, text in described.items()}


async def _replay(access: BusAccess, group: str, names: tuple[str, ...]) -> None:
    if group.startswith(STREAM):
        raise Invalid(Reason.BAD_ARGUMENT, "the aggregator's dead letters cannot be replayed", group=group)
    letters = await _fetch_letters(access, group, names)
    now_ms = int(time.time() * 1_000)
    records = [build_replay(letter, topic=group_topics(group).retry, now_ms=now_ms) for letter in letters]
    async with KafkaProducer(access, client_id="zarathustra") as producer:
        await producer.send(records)


async def _fetch_letters(access: BusAccess, group: str, names: Sequence[str]) -> list[Delivery]:
    """Fetch the named dead letters, in the given order. Raises Invalid(BAD_ARGUMENT) if one is missing."""
    places = [(int(found[1]), int(found[2])) for found in filter(None, map(NAME.fullmatch, names))]
    found = await fetch_records(access, group_topics(group).dead_letters, places)
    letters = {_format_letter_name(letter): letter for letter in found}
    for name in names:
        if name not in letters:
            raise Invalid(Reason.BAD_ARGUMENT, "the group has no such dead letter", group=group, name=name)
    return [letters[name] for name in names]


def _format_letter_name(letter: Delivery) -> str:
    return f"{letter.partition}/{letter.offset}"
