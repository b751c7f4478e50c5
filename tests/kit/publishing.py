"""Publishes files that a test has made, without the slow checks of a project's folder."""

from zarathustra.core.findings import Accepted, decide
from zarathustra.core.types import ProjectId
from zarathustra.sdk.accounts.payment_journal import Payment
from zarathustra.sdk.competitions.host.hosting import is_competition, validate_competition_terms
from zarathustra.sdk.evaluation.holdout import validate_test_set
from zarathustra.sdk.network.client import Client
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.significance import validate_level
from zarathustra.sdk.publishing.network_support import validate_network
from zarathustra.sdk.publishing.owner import check_artefacts, fund_project


async def publish_project(
    client: Client,
    artefacts: Artefacts,
    terms: Terms,
    *,
    payment: Payment | None = None,
    test_set: bytes = b"",
    accepted: Accepted = frozenset(),
) -> ProjectId:
    """Validate files and terms as operators and the network will, and pay for the project. Nothing is scored."""
    if not (payment and payment.is_begun):
        check_artefacts(artefacts, rounds=terms.rounds)
        validate_level(artefacts.evaluator, terms)
        if test_set or is_competition(artefacts, terms):
            validate_competition_terms(artefacts, terms)
            validate_test_set(artefacts, test_set)
        decide(await validate_network(client.reader, artefacts, terms), accepted)
    return await fund_project(client, artefacts, terms, payment=payment, test_set=test_set)
