"""Downloads a champion, and builds the files of its Hugging Face repository."""

from contextlib import suppress

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.formats.metadata import ADAPTER_CONFIG, LINKED_FILES, MODEL_SOURCE
from zarathustra.formats.text_tasks import has_text_tasks
from zarathustra.sdk.hub_export.card import write_card
from zarathustra.sdk.hub_export.credits import fetch_provenance
from zarathustra.sdk.hub_export.weights import convert_champion
from zarathustra.sdk.inference.champion_copies import use_champion_copy
from zarathustra.sdk.network.client import Reader
from zarathustra.sdk.projects.definition import Artefacts
from zarathustra.sdk.projects.download import fetch_referenced_file, fetch_spec
from zarathustra.sdk.projects.models import fetch_model


async def fetch_hub_files(
    reader: Reader, project_id: ProjectId, champion: int | None = None
) -> tuple[dict[str, bytes], str]:
    """Return the files by name, and a description of the champion. None of the owner's code runs."""
    async with use_champion_copy(reader, project_id, champion) as copying:
        return await _fetch_files(copying, project_id, champion)


async def _fetch_files(reader: Reader, project_id: ProjectId, champion: int | None) -> tuple[dict[str, bytes], str]:
    spec, fetch = await fetch_spec(reader, project_id), reader.artefacts.fetch
    if spec.measure.is_predictions:
        raise Invalid(Reason.BAD_SETTING, "this competition's entries are predictions, so it has no model to export")
    provenance = await fetch_provenance(reader, project_id, spec, champion)
    attachments = {}
    for name in spec.linked_files.keys() & {MODEL_SOURCE, ADAPTER_CONFIG}:
        with suppress(Invalid):  # the file is too large, or was taken down
            attachments[name] = await fetch(spec.linked_files[name], max_bytes=LINKED_FILES[name])
    # The weights come from the card's own verdict, because the champion can change at any time.
    weights = await fetch_model(reader, project_id, provenance.index)
    base = await fetch_referenced_file(reader, spec.get_file("architecture"))
    evaluator = spec.get_file("evaluator")
    data = await fetch_referenced_file(reader, evaluator) if has_text_tasks(evaluator) else b""  # has the tokenizer
    model = convert_champion(Artefacts.from_spec(spec, weights, data=data, base=base, attachments=attachments))
    card = write_card(spec.metadata, spec.measure, provenance, model)
    return {**model.files, "README.md": card.encode()}, provenance.status
