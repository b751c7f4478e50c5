"""`zarathustra topics`: create the Kafka topics in `proto/topics.yaml`, and print or apply their ACLs."""

import asyncio
import os

import click

from zarathustra.bus.kafka.access import BusAccess
from zarathustra.bus.kafka.admin import allow, create_topics
from zarathustra.bus.kafka.grants import (
    Grant,
    format_grant,
    format_quota,
    list_operator_groups,
    plan_operator_grants,
    plan_service_grants,
)
from zarathustra.bus.topics import Profile, load_catalogue
from zarathustra.cli.context import OPERATOR, echo_json, json_option
from zarathustra.cli.help_layout import SectionedGroup
from zarathustra.core.types import Address, OperatorId
from zarathustra.runtime.bus_settings import BusSettings
from zarathustra.runtime.settings import load_settings


def load_access() -> BusAccess:
    """Read the Kafka brokers and credentials from the environment. Raises Invalid(BAD_SETTING)."""
    return load_settings(BusSettings, os.environ).bus_access


@click.group(cls=SectionedGroup, invoke_without_command=True)
@click.option(
    "--profile",
    type=click.Choice([profile.value for profile in Profile]),
    default="production",
    show_default=True,
    help="Selects the number of partitions and replicas.",
)
@click.option(
    "--group",
    "groups",
    multiple=True,
    help="Also create this consumer group's own topics, such as its dead-letter queue.",
)
@click.option(
    "--operator",
    type=OPERATOR,
    help="Also create the topics of this operator's services. Takes an address or a key folder.",
)
@json_option
@click.pass_context
def topics(
    context: click.Context, profile: str, groups: tuple[str, ...], operator: Address | None, as_json: bool
) -> None:
    """Create the missing Kafka topics. Fails if an existing topic has a different number of partitions.

    The brokers and credentials come from the KAFKA_… variables in docs/reference/settings.md.
    """
    if context.invoked_subcommand is not None:
        return
    own = list_operator_groups(OperatorId(operator)) if operator else []
    created = asyncio.run(create_topics(load_access(), profile=Profile(profile), groups=[*groups, *own]))
    if as_json:
        echo_json({"created": created})
    else:
        click.echo("\n".join(created) or "nothing to create")


@topics.command()
@click.argument("user")
@click.option("--operator", type=OPERATOR, help="The user runs the services of this operator.")
@click.option("--service", help="The user runs this one service, with the consumer groups of --group.")
@click.option("--group", "groups", multiple=True, help="A consumer group of that service.")
@click.option("--apply", "is_applied", is_flag=True, help="Also create the ACLs on the brokers.")
@json_option
def acl(
    user: str, operator: Address | None, service: str | None, groups: tuple[str, ...], is_applied: bool, as_json: bool
) -> None:
    """Print the minimal Kafka ACLs that USER needs, as arguments for `kafka-acls`.

    A suggested producer quota is printed to stderr, as arguments for `kafka-configs`.
    """
    grants = _plan_acl_grants(operator, service, groups)
    if is_applied:
        asyncio.run(allow(load_access(), user, grants))
    if as_json:
        echo_json({"user": user, "rules": grants})
        return
    for grant in grants:
        click.echo(format_grant(grant, user))
    click.echo(f"limit what it may send: kafka-configs {format_quota(user)}", err=True)


def _plan_acl_grants(operator: Address | None, service: str | None, groups: tuple[str, ...]) -> list[Grant]:
    catalogue = load_catalogue()
    names = {name for topic in catalogue.topics for name in (topic.producer, *topic.consumers)}
    if (operator is None) == (service is None):
        raise click.UsageError("pass either --operator or --service")
    if operator is not None:
        return plan_operator_grants(catalogue, OperatorId(operator))
    if service not in names:
        raise click.UsageError(f"no service is called {service}; there are {', '.join(sorted(names))}")
    return list(plan_service_grants(catalogue, service, groups))
