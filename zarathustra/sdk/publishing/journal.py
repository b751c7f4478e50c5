"""Names the journal of a project's payment, through which a repeated `publish` finishes an interrupted one."""

from dataclasses import fields, replace
from typing import Final

from zarathustra.chain.port import Deployment
from zarathustra.core.project import RewardRule
from zarathustra.core.types import Address
from zarathustra.sdk.accounts.payment_journal import Payment, PaymentFolder
from zarathustra.sdk.publishing.folders import LocalProject
from zarathustra.sdk.publishing.network_support import reduce_terms
from zarathustra.store.unixfs import compute_cid
from zarathustra.system.config_folder import find_folder

LATER_TERMS: Final = ("deadline", "guaranteed", "invited_entries")  # the fields of `Terms` since release 0.2.0


class _UnquotedString(str):
    """A string whose `repr` has no quotes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return str(self)


def open_project_payment(deployment: Deployment, account: Address, project: LocalProject) -> Payment:
    """Open the on-disk journal that makes a project's payment idempotent.

    The journal's file name is a hash of the project's CIDs and the `repr` of its terms. That name must be the same in
    every release, or a command that was interrupted before an upgrade would pay twice. Terms that
    were added after 0.2.0 are therefore hashed only if they are set. The preprocessing file is not hashed separately,
    because the metadata contains its CID.
    """
    artefacts, terms = project.artefacts, reduce_terms(project.terms, deployment.get_newest_release())
    if terms.allow_uncapped and terms.reward_rule is RewardRule.CAPPED:
        terms = replace(terms, reward_rule=RewardRule.LINEAR)  # the network may have got the cap since the payment
    if terms.has_default_pool:
        terms = replace(terms, pool=terms.max_reward)  # it depends on the market, which may have changed too
    files = (artefacts.architecture, artefacts.parameters, artefacts.evaluator, artefacts.metadata)
    values = {field.name: getattr(terms, field.name) for field in fields(terms) if field.compare}
    shown = ", ".join(f"{name}={value!r}" for name, value in values.items() if value or name not in LATER_TERMS)
    identity = (*map(compute_cid, (*files, artefacts.data, artefacts.base)), _UnquotedString(f"Terms({shown})"))
    journals = PaymentFolder(find_folder() / "payments")
    return journals.open(deployment, account, f"publish {project.folder.absolute()}", *identity)
