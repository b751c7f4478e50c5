"""Starts a project from the public models of an earlier one. None of that project's code runs."""

import ast
from dataclasses import dataclass, replace

from torch import nn

from zarathustra.authoring.continuous.drafts import ContinuousOptions
from zarathustra.authoring.continuous.own_code import OwnFile
from zarathustra.authoring.continuous.supervised import OFFERED_METRICS
from zarathustra.converters.modules import load_weights
from zarathustra.core.errors import Invalid
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.formats.metadata import clean_text
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.champions import select_champion
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_artefacts, fetch_spec


@dataclass(frozen=True)
class PublicModel:
    """A project's baseline or one of its winners, with the project's files."""

    project_id: ProjectId
    index: SubmissionIndex
    files: Artefacts
    has_collapsed: bool = False

    def load_into(self, module: nn.Module) -> None:
        load_weights(module, self.files.architecture, self.files.parameters, self.files.base)


def require_network(network: Network | None) -> Network:
    if network is None:
        raise Invalid(Reason.BAD_SETTING, "a successor needs a network: run `zarathustra config init`")
    return network


async def load_last_champion(reader: Reader, module: nn.Module, after: object) -> PublicModel:
    """Load the champion of the project `after` into the module. Raises Invalid if it does not fit."""
    if not isinstance(after, int) or not 0 < after <= MAX_PROJECT:
        raise Invalid(Reason.BAD_ARGUMENT, f"`after` must be the number of a project, not {after!r}")
    project_id = ProjectId(after)
    if not (await fetch_spec(reader, project_id)).has_own_module:
        raise Invalid(Reason.BAD_ARGUMENT, f"project {after} was not created from a module")
    index, review = await select_champion(reader, project_id, None)
    files = await fetch_artefacts(reader, project_id, attachments=False, champion=index)
    champion = PublicModel(project_id, index, files, review.has_collapsed)
    try:
        champion.load_into(module)
    except Invalid as error:
        raise Invalid(
            error.reason, f"the champion of project {after} does not fit: {error.message}", **error.details
        ) from error
    return champion


def inherit_options(options: ContinuousOptions, predecessor: ProjectSpec, evaluator: OwnFile) -> ContinuousOptions:
    """Fill in the options that were left out. The goal, `best` and the direction need the same metric."""
    options, measure = _inherit_texts(options, predecessor, evaluator), predecessor.measure
    built_in = {metric.label: metric.option for metric in OFFERED_METRICS}.get(measure.name)
    metric = measure.name if evaluator.find_function("evaluate") else built_in
    is_higher_better = measure.factor > 0
    is_best_known = measure.pays_for_ratios or not measure.is_best_assumed
    if options.metric not in (None, metric) or options.higher_is_better not in (None, is_higher_better):
        return options
    options = replace(options, metric=metric, goal=measure.goal if options.goal is None else options.goal)
    if options.best is not None:  # which implies the direction
        return options
    return replace(options, higher_is_better=is_higher_better, best=measure.offset if is_best_known else None)


def _inherit_texts(options: ContinuousOptions, predecessor: ProjectSpec, evaluator: OwnFile) -> ContinuousOptions:
    about, old_source = predecessor.metadata, predecessor.get_file("evaluator").decode(errors="replace")
    # A description that came from the old evaluator's docstring gives way to that of the corrected one.
    was_docstring = clean_text(about.description) in clean_text(old_source)
    is_outdated = was_docstring and ast.get_docstring(evaluator.tree)
    if options.description is None and not is_outdated:
        options = replace(options, description=about.description)
    return replace(
        options, title=options.title or about.title, licence=options.licence or about.licence, tags=about.tags
    )
