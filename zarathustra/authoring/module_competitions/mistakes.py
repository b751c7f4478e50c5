"""Finds common mistakes in how the owner's rows meet the module, and names their causes."""

from typing import Any, Final

from zarathustra.authoring.module_competitions.options import ModuleOptions
from zarathustra.authoring.module_competitions.pipeline import Pipeline
from zarathustra.converters.loading import summarize
from zarathustra.converters.modules.state import compute_checksums, copy_for_evaluation
from zarathustra.converters.modules.trainability import format_names
from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Finding, Rule
from zarathustra.datasets.arrays import CONVERT_IMAGES, ArraySet, find_random_columns, select_rows

PROBED_ROWS: Final = slice(8)
NO_DECODER_INPUTS: Final = (
    "has no `decoder_input_ids`, and cannot derive them from the labels, which it never gets. Pass "
    "`collate=DataCollatorForSeq2Seq(tokenizer, model=model)` with the model itself, and not its name. Or add that "
    "column with `model.prepare_decoder_input_ids_from_labels`"
)


def check_first_batch(pipeline: Pipeline, training: ArraySet, own: ModuleOptions) -> list[Finding]:
    """Run the module once, and return findings.

    Raises Invalid if it fails for a cause that its error would hide.
    """
    module = copy_for_evaluation(pipeline.module).requires_grad_(False)
    before = _compute_buffer_checksums(module)
    lacks_decoder_inputs = _lacks_decoder_inputs(pipeline)
    try:
        pipeline.predict(module, pipeline.to_batch(select_rows(training.arrays, PROBED_ROWS)))
    except Invalid as error:
        cause = summarize(error.__cause__ or error)
        if images := [name for name in training.images if name in pipeline.inputs]:
            why = f"{images[0]!r} has PIL images, which arrive as integers with the channels last"
            raise Invalid(error.reason, f"{why}: {CONVERT_IMAGES}. The module fails with: {cause}") from error
        if lacks_decoder_inputs:
            raise Invalid(error.reason, f"the module {NO_DECODER_INPUTS}. It fails with: {cause}") from error
        return []  # the later steps report it
    after = _compute_buffer_checksums(module)
    findings = []
    if changed := [name for name, checksum in after.items() if before.get(name) != checksum]:
        message = (
            f"The module changes {format_names(changed)} even in evaluation mode. Buffers are published, so one that "
            "remembers your last test batch would reveal hidden rows."
        )
        remedy = "Register it with `persistent=False`, or change it only in training."
        findings.append(Finding(Rule.CHANGING_BUFFER, message, remedy))
    if lacks_decoder_inputs and own.call is None:  # it decodes its own input, as BART does
        findings.append(Finding(Rule.MISSING_INPUT, f"The module {NO_DECODER_INPUTS}."))
    return findings


def _compute_buffer_checksums(module: Any) -> dict[str, int]:
    saved = module.state_dict().keys()
    return compute_checksums({name: buffer for name, buffer in module.named_buffers() if name in saved})


def _lacks_decoder_inputs(pipeline: Pipeline) -> bool:
    """Return whether a sequence-to-sequence model of transformers gets nothing for its decoder."""
    is_seq2seq = hasattr(pipeline.module, "prepare_decoder_input_ids_from_labels")
    return is_seq2seq and not any(name.startswith("decoder_input") for name in pipeline.inputs)


def check_random_transform(pipeline: Pipeline, test: Any) -> list[Finding]:
    """Warn if the test rows differ each time that they are read."""
    if not (names := find_random_columns(test, [*pipeline.inputs, *pipeline.targets])):
        return []
    message = (
        f"The test rows have a random transform: {', '.join(names)} changed when they were read again. Entries are "
        "scored on one draw of it, and repeats of training rows cannot be found."
    )
    return [Finding(Rule.RANDOM_TRANSFORM, message, "Use your transform for evaluation.")]
