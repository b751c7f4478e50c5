"""Checks that a network's operators hold a project's base model, and allow the work of its test."""

from collections.abc import Iterator
from math import ceil

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.core.formatting.dates import format_duration
from zarathustra.core.reasons import Reason
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.measures import WORK_PER_SECOND
from zarathustra.formats.pinned_base import PinnedBase
from zarathustra.runtime.network_file import TFLOP, Network


def validate_base(network: Network, model: PinnedModel) -> None:
    """Raise Invalid(BAD_TERMS), naming the administrator's step, unless operators would score this project."""
    if model.base.name not in network.bases:
        raise Invalid(Reason.BAD_TERMS, _explain_unlisted(model.base, network)).with_own_remedy()
    if model.max_work > network.max_work:
        needed = ceil(model.max_work / TFLOP)
        why = f"scoring one adapter takes up to {needed:,} TFLOP, and the network allows {network.max_tflop:,}"
        step = "have every operator raise MAX_TFLOP, and then raise `max_tflop` in the network file"
        cure = f"Create the project with a smaller test, or ask the network's administrator to {step}"
        raise Invalid(Reason.BAD_TERMS, f"{why}. {cure}").with_own_remedy()


def compute_claim_seconds(work: int) -> int:
    """Return the time to score the baseline and one adapter, which an entrant needs before it can claim."""
    return ceil(2 * work / WORK_PER_SECOND)


def check_claim_period(work: int, claim_time: int) -> Iterator[Finding]:
    """Object if claims would close before anybody has a score. `work` is that of one model on the test set."""
    if (needed := compute_claim_seconds(work)) > claim_time:
        yield Finding(
            Rule.SHORT_CLAIM_PERIOD,
            f"Scoring the baseline and one entry takes about {format_duration(needed)}, but this network's claims "
            f"close after {format_duration(claim_time)}. The best entry could go unpaid.",
            "Use fewer or shorter hidden chats, or another network. A new devnet with --base allows enough.",
        )


def _explain_unlisted(base: PinnedBase, network: Network) -> str:
    why = f"the network's operators do not hold the base model {base.name}"
    step = "have every operator add it to BASES, and to list it under `bases` in the network file"
    cure = f"Ask its administrator to {step}; then save the new file with `zarathustra network add`"
    if not network.bases:
        return f"{why}. {cure}"
    other_commits = [name for name in network.bases if name.startswith(f"{base.repository}@")]
    return f"{why}. {cure}. Or create the project on {' or '.join(other_commits or network.bases)}"
