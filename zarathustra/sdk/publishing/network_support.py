"""Checks that a network can host a project, before anything is uploaded or paid.

A project's files and terms are never changed to suit a network. Each refusal names the administrator's step.
"""

from dataclasses import replace
from typing import Final

from zarathustra.chain.contract_releases import Release
from zarathustra.chain.deposits import validate_deposits_open, validate_pool
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule, collect_findings
from zarathustra.core.project import RewardRule
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Micro, Wei
from zarathustra.formats.engines import EngineSpec
from zarathustra.formats.versions import find_opt_in_format
from zarathustra.formats.work import compute_holdout_work
from zarathustra.sdk.competitions.host.hosting import is_competition
from zarathustra.sdk.competitions.network_rules import count_open_blocks, fetch_periods
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.definition import Artefacts, Terms
from zarathustra.sdk.projects.recipients import fetch_recipients
from zarathustra.sdk.projects.uploads import require_operator_uploads, require_upload_format
from zarathustra.sdk.publishing.network_bases import check_claim_period, validate_base
from zarathustra.starter_kit.prize import ANY_GAIN
from zarathustra.system.manual import link_pages

CUDA_TOLERANCE: Final = Micro(10)  # GPU models use different kernels, so their scores differ slightly
REFRESH: Final = "then save the new network file with `zarathustra network add`"
SEALED_MODELS: Final = (
    "submissions are encrypted: you can read a model only once it has won, and a contributor can refuse a reward below "
    "its own price"
)
OUTDATED_FILE: Final = Finding(
    Rule.OUTDATED_NETWORK_FILE,
    "The network has a newer market than your network file lists, and the project would get an older one's rules.",
    "Save the current file with `zarathustra network add`.",
)


async def validate_network(reader: Reader, artefacts: Artefacts, terms: Terms) -> list[Finding]:
    """Raise Invalid unless the network can host the project. Object if it can only on worse terms."""
    with collect_findings() as findings:
        if await reader.market.fetch_has_newer_market():
            findings.append(OUTDATED_FILE)
        findings.extend(validate_network_file(reader.network, artefacts, terms))
    await reader.market.validate_newest_market()
    if is_competition(artefacts, terms):
        await require_operator_uploads(reader)
        await count_open_blocks(reader, terms.deadline)
        if artefacts.spec.pinned_model and reader.deployment.get_newest_release().has_holdout:
            work = compute_holdout_work(artefacts.spec.fixed_architecture, artefacts.spec.evaluator)
            findings.extend(check_claim_period(work, (await fetch_periods(reader)).claim_time))
    if will_seal_models(reader.network, artefacts, terms):
        await fetch_recipients(reader, terms.quorum_bps)
    for name in _list_served_formats(artefacts, terms):
        await require_upload_format(reader, name)
    market = reader.deployment.get_newest_market()
    await validate_deposits_open(reader.rpc, market)
    await validate_pool(reader.rpc, market, await reader.tokens.fetch(terms.token), terms.pool)
    return findings


def will_seal_models(network: Network, artefacts: Artefacts, terms: Terms) -> bool:
    """Return whether a new project's submissions will be sealed: its market can do that, and it has no gate."""
    has_gate = terms.gate != ZERO_ADDRESS or is_competition(artefacts, terms)
    return network.deployment.get_newest_release().seals_models and not has_gate


def validate_network_file(network: Network, artefacts: Artefacts, terms: Terms) -> list[Finding]:
    """Run the part of `validate_network` that needs no node: the contracts, the equipment and the formats."""
    findings = _validate_contracts(network.deployment.get_newest_release(), artefacts, terms)
    _validate_engine(network, artefacts.spec.architecture.engine_spec, terms)
    if model := artefacts.spec.pinned_model:
        validate_base(network, model)
    for name in artefacts.spec.opt_in_formats:
        if name not in network.formats:
            step = f"have every operator upgrade and add it to FORMATS, and to list it under `formats`; {REFRESH}"
            why = f"this project needs {name}, which the network has not enabled"
            raise Invalid(Reason.BAD_TERMS, f"{why}. Ask its administrator to {step}")
    return findings


def _list_served_formats(artefacts: Artefacts, terms: Terms) -> set[str]:
    """Return the formats that gateways must know. One that is too old would refuse a test set after the deadline."""
    names = set(artefacts.spec.opt_in_formats)
    if is_competition(artefacts, terms):
        names.add(find_opt_in_format(artefacts.evaluator))
    return names


def _validate_contracts(release: Release, artefacts: Artefacts, terms: Terms) -> list[Finding]:
    lacking = {
        "a hidden test set": is_competition(artefacts, terms) and not release.has_holdout,
        "invitations": terms.invited_entries > 0 and not release.has_invitations,
        "a guaranteed prize": (terms.guaranteed > 0 or artefacts.spec.has_plain_gain) and not release.has_guarantees,
        "a margin with a guaranteed prize": _lacks_margin(release, terms),
        "the cap on rewards": _lacks_cap(release, terms) and not terms.allow_uncapped,
    }
    contracts, page = (
        f"this network's contracts ({release.name})",
        link_pages("docs/older-releases.md#add-the-new-market"),
    )
    cure = f"Ask its administrator to add the new market, as {page} describes; {REFRESH}"
    if feature := next((name for name, is_lacking in lacking.items() if is_lacking), None):
        raise Invalid(Reason.EARLIER_CONTRACTS, f"{contracts} do not support {feature}. {cure}")
    if not _lacks_cap(release, terms):
        return []
    message = f"The project's pool could be drained, because {contracts} do not support the cap on rewards."
    return [Finding(Rule.DROPPED_CAP, message, f"{cure}.")]


def _validate_engine(network: Network, engine: EngineSpec, terms: Terms) -> None:
    needs_equipment = engine.is_large or not engine.is_bit_exact
    if needs_equipment and engine.name not in network.engines:
        step = f"have every operator set it up, and to list it under `engines`; {REFRESH}"
        why = f"this project needs the engine {engine.name}, which the network's operators do not run"
        raise Invalid(Reason.BAD_TERMS, f"{why}. Ask its administrator to {step}")
    if engine.needs_gpu and terms.tolerance < CUDA_TOLERANCE:
        raise Invalid(Reason.BAD_TERMS, f"tolerance: must be at least {CUDA_TOLERANCE} for the engine {engine.name}")


def reduce_terms(terms: Terms, release: Release) -> Terms:
    """Return the terms without the margin or the optional cap that an older market lacks.

    `validate_network` refuses such terms, so this changes them only if the owner accepts that, or if an earlier release
    has begun to pay for the project with the reduced ones.
    """
    if _lacks_margin(release, terms):
        terms = replace(terms, min_gain=ANY_GAIN)
    if _lacks_cap(release, terms) and terms.allow_uncapped:
        terms = replace(terms, reward_rule=RewardRule.LINEAR)
    return fit_default_pool(terms, release)


def fit_default_pool(terms: Terms, release: Release) -> Terms:
    """Return the terms with two rewards in a default pool, if the market needs a whole one for each evaluation.

    With a single reward, the first small win would end such a project.
    """
    is_sold_in_steps = terms.reward_rule is RewardRule.CAPPED and release.pays_remainder
    if not terms.has_default_pool or is_sold_in_steps or terms.reward_rule is RewardRule.FIXED:
        return terms
    return replace(terms, pool=Wei(2 * terms.max_reward))


def _lacks_margin(release: Release, terms: Terms) -> bool:
    return terms.guaranteed > 0 and terms.min_gain > ANY_GAIN and not release.has_invitations


def _lacks_cap(release: Release, terms: Terms) -> bool:
    return terms.reward_rule is RewardRule.CAPPED and not release.caps_rewards
