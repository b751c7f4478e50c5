"""The kind of data for competitions on prediction files."""

from zarathustra.formats.preprocessing import PredictionFiles
from zarathustra.kinds.base import Kind, PublicData
from zarathustra.kinds.previews.schema import Preview


class PredictionKind(Kind[PredictionFiles]):
    """Any files that the owner has split, for which entrants submit predictions. `competition.py` drafts it."""

    options = (
        "solution",
        "id_column",
        "links",
        "target",
        "has_classes",
        "dropped",
        "kept",
        "metric",
        "positive_class",
        "weight",
        "other_targets",
        "model",
    )

    def preview(self, data: PublicData) -> Preview:
        from zarathustra.kinds.predictions.preview import preview_prediction_files

        return preview_prediction_files(self.fitted, data.attachment, data.sample, data.evaluator)
