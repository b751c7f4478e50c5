"""Starts a continuous project from the champion of an earlier one. None of that project's code runs."""

from dataclasses import replace

from torch import nn

from zarathustra.converters.modules import load_weights
from zarathustra.core.errors import Invalid
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.spec import ProjectSpec
from zarathustra.sdk.continuous.drafts import ContinuousOptions
from zarathustra.sdk.continuous.own_code import OwnFile
from zarathustra.sdk.continuous.supervised import OFFERED_METRICS
from zarathustra.sdk.network.client import OpenReader
from zarathustra.sdk.network.config import Network
from zarathustra.sdk.projects.download import fetch_artefacts, fetch_spec


async def load_predecessor(module: nn.Module, after: int, network: Network | None, connect: OpenReader) -> ProjectSpec:
    """Load the champion of the project `after` into the module, and return that project's description."""
    if not isinstance(after, int) or not 0 < after <= MAX_PROJECT:
        raise Invalid(Reason.BAD_ARGUMENT, f"`after` must be the number of a project, not {after!r}")
    if network is None:
        raise Invalid(Reason.BAD_SETTING, "a successor needs a network: run `zarathustra config init`")
    async with connect(network) as reader:
        if not (await fetch_spec(reader, ProjectId(after))).has_own_module:
            raise Invalid(Reason.BAD_ARGUMENT, f"project {after} was not created from a module")
        files = await fetch_artefacts(reader, ProjectId(after), attachments=False)
    try:
        load_weights(module, files.architecture, files.parameters, files.base)
    except Invalid as error:
        raise Invalid(
            error.reason, f"the champion of project {after} does not fit: {error.message}", **error.details
        ) from error
    return files.spec


def inherit_options(options: ContinuousOptions, predecessor: ProjectSpec, evaluator: OwnFile) -> ContinuousOptions:
    """Fill in the options that were left out. With another metric or direction, the old values mean nothing."""
    about, measure = predecessor.metadata, predecessor.measure
    options = replace(options, licence=options.licence or about.licence)
    by_label = {metric.label: metric.option for metric in OFFERED_METRICS}
    metric = measure.name if evaluator.find_function("evaluate") else by_label.get(measure.name)
    is_higher_better = measure.factor > 0
    if options.metric not in (None, metric) or options.higher_is_better not in (None, is_higher_better):
        return options
    is_best_known = measure.pays_for_ratios or not measure.is_best_assumed
    return replace(
        options,
        metric=metric,
        higher_is_better=is_higher_better,
        best=measure.offset if options.best is None and is_best_known else options.best,
        goal=measure.goal if options.goal is None else options.goal,
    )
