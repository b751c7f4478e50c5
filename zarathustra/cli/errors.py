"""Error messages and exit statuses of failed commands."""

from typing import Any

from zarathustra.cli.reverts import explain_revert
from zarathustra.core.errors import Missing, Outage, Retry, ZarathustraError
from zarathustra.core.findings import Refusal
from zarathustra.core.reasons import Reason

FAILED = 1
TRY_LATER = 3
TIMED_OUT = 4
FULL_QUEUES = ("TooManyPending", "TooManyPendingOfAccount")
# The general explanations of these reasons assume one cause, such as `terms.toml`, a syntax error or an operator's
# evaluation. Commands raise them for many others, and their messages name the cause.
SELF_EXPLAINING = frozenset(
    {
        Reason.BAD_ARGUMENT,
        Reason.BAD_DATA,
        Reason.BAD_JSON,
        Reason.BAD_KEY,
        Reason.BAD_SCORE,
        Reason.BAD_SHAPE,
        Reason.BAD_TERMS,
        Reason.WRONG_PHASE,
    }
)
MAY_HAVE_MOVED = (
    "If the network has moved, run `zarathustra network add PROFILE URL` with its new address. "
    "`zarathustra network list` shows your profiles."
)
UNTRUSTED_CERTIFICATE = (
    "The server's TLS certificate could not be verified. If a private certificate authority issued it, set "
    "SSL_CERT_FILE to that authority's root certificate. Otherwise it may have expired, or be for another name."
)


def find_status(error: ZarathustraError) -> int:
    """Return the exit status for an error."""
    if error.reason is Reason.STILL_RUNNING:
        return TIMED_OUT
    is_transient = isinstance(error, Retry) and error.reason not in (Reason.LOW_BALANCE, Reason.NO_SCIPY)
    return TRY_LATER if is_transient else FAILED


def describe_error(error: ZarathustraError) -> str:
    """Format an error for the terminal, with any notes and the explanations of its reason code and contract revert."""
    if error.details.get("error") == "NothingToWithdraw":  # routine, so the contract's call is of no interest
        headline = f"zarathustra: {error.reason.code}: there is nothing to withdraw"
        return "\n".join((headline, explain_revert(error), *getattr(error, "__notes__", ())))
    if error.details.get("error") in FULL_QUEUES:  # routine too, and the message has the remedy
        return "\n".join((f"zarathustra: {error.reason.code}: {error.message}", *getattr(error, "__notes__", ())))
    return "\n".join((f"zarathustra: {error}", *_list_explanations(error)))


def to_document(error: ZarathustraError) -> dict[str, Any]:
    """Convert an error to the object that --json prints."""
    findings = error.findings if isinstance(error, Refusal) else ()
    return {
        "reason": error.reason.code,
        "message": error.message,
        "details": {name: str(value) for name, value in error.details.items()},
        "explanation": " ".join(_list_explanations(error)),
        **({"findings": [finding.to_document() for finding in findings]} if findings else {}),
    }


def _list_explanations(error: ZarathustraError) -> list[str]:
    if _is_certificate_failure(error):
        return [UNTRUSTED_CERTIFICATE, *getattr(error, "__notes__", ())]
    if error.reason is Reason.NO_SCIPY:
        from zarathustra.starter_kit.install_source import build_install_hint  # slow to import

        return [f"Install it: {build_install_hint('solvers')}", *getattr(error, "__notes__", ())]
    is_complete = error.has_own_remedy or error.reason in SELF_EXPLAINING or isinstance(error, Missing | Outage)
    general = "" if is_complete else error.reason.long
    moved = MAY_HAVE_MOVED if _is_connection_failure(error) else ""
    return [text for text in (general, moved, explain_revert(error), *getattr(error, "__notes__", ())) if text]


def _is_certificate_failure(error: BaseException) -> bool:
    """Return whether the error was caused, directly or not, by a TLS certificate that failed verification."""
    from ssl import SSLCertVerificationError  # only on failure, to keep the start of every command fast

    cause = error.__cause__
    return cause is not None and (isinstance(cause, SSLCertVerificationError) or _is_certificate_failure(cause))


def _is_connection_failure(error: ZarathustraError) -> bool:
    """Return whether an RPC endpoint was silent. With an Outage, the server has responded and named the cause."""
    names_endpoint = error.reason in (Reason.RPC_UNREACHABLE, Reason.RPC_TIMEOUT) and "host" in error.details
    return names_endpoint and not isinstance(error, Outage)
