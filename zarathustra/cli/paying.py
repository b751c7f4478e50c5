"""Idempotent payments: a command that is repeated after an interruption pays only once."""

import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

import click

from zarathustra.chain.port import Deployment
from zarathustra.cli import INTERRUPTED
from zarathustra.cli.context import echo_json
from zarathustra.core.errors import Retry
from zarathustra.core.types import Address
from zarathustra.sdk.accounts.payment_journal import Payment, PaymentFolder
from zarathustra.system.config_folder import find_folder

REPEAT: Final = "repeat the same command: it resumes this payment, and pays only once"
NOTHING: Final = "nothing was sent"


def open_payment(deployment: Deployment, account: Address, about: str, *terms: object) -> Payment:
    """Open the file that records a payment's transactions, so that a repeated command does not pay twice.

    If an interrupted command began a payment with the same arguments, its file is reused.
    """
    return PaymentFolder(find_folder() / "payments").open(deployment, account, about, *terms)


@contextmanager
def paying_once(*payments: Payment, as_json: bool) -> Iterator[None]:
    """Wrap the code that makes payments. If it is interrupted, tell the user whether anything was sent."""
    if _is_begun(payments):
        click.echo("resuming        an interrupted payment; to pay a second time, run this again afterwards", err=True)
    try:
        yield
    except KeyboardInterrupt:
        is_sent = _is_begun(payments)
        text = REPEAT if is_sent else NOTHING
        click.echo(f"interrupted     {text}", err=True)
        if as_json:
            echo_json({"interrupted": {"is_sent": is_sent, "explanation": text}})
        sys.exit(INTERRUPTED)
    except Retry as error:
        error.add_note(f"If it was sent, {REPEAT}." if _is_begun(payments) else "Nothing was sent.")
        raise
    for payment in payments:
        payment.finish()


def _is_begun(payments: Iterable[Payment]) -> bool:
    return any(payment.is_begun for payment in payments)
