"""Data classes for a preprocessing file: table columns, images or text, and the prediction target."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from numpy.typing import NDArray

DATE_ORIGIN: Final = "2000-01-01"
TEXT: Final = "text"  # the name of a text's only column

Array = NDArray[Any]
Columns = Mapping[str, Array]


@dataclass(frozen=True)
class NumberColumn:
    """A numeric column. Its feature is `(value − mean) / scale`, clipped to ±`limit`.

    A missing or infinite value counts as `median`. `index` selects one position of an array column. `date_order` is
    None unless the values are dates, in days since DATE_ORIGIN.
    """

    name: str
    median: float
    mean: float
    scale: float
    limit: float
    index: int | None = None
    date_order: str | None = None

    @property
    def features(self) -> tuple[str, ...]:
        return (self.name if self.index is None else f"{self.name}[{self.index}]",)


@dataclass(frozen=True)
class CategoryColumn:
    """A one-hot encoded column. Values are compared by `fold_text`. Missing and unseen values give all zeros.

    A column with exactly two categories gets only one feature. Its first category is then stored in `reference`, and is
    encoded as zero.
    """

    name: str
    categories: tuple[str, ...]
    reference: str | None = None

    @property
    def features(self) -> tuple[str, ...]:
        return tuple(f"{self.name}={category}" for category in self.categories)


@dataclass(frozen=True)
class RawColumn:
    """A table column that a model receives unscaled, as a number or as an index into `categories`.

    Missing values and unknown categories become NaN. `index` selects one position of an array column. `date_order` is
    None unless the values are dates.
    """

    name: str
    categories: tuple[str, ...] = ()
    index: int | None = None
    date_order: str | None = None

    @property
    def label(self) -> str:
        """The column's name in a DataFrame, such as `size` or `embedding[3]`."""
        return self.name if self.index is None else f"{self.name}[{self.index}]"

    @property
    def features(self) -> tuple[str, ...]:
        return (self.label,)


@dataclass(frozen=True)
class Target:
    """The column to predict. A model outputs one logit per class, or `(value − mean) / scale` for regression."""

    name: str
    classes: tuple[str, ...] = ()
    mean: float = 0.0
    scale: float = 1.0


@dataclass(frozen=True)
class TablePreprocessing:
    """Preprocessing for a table: its input columns in feature order, and the training file's `decimal` mark."""

    columns: tuple[NumberColumn | CategoryColumn, ...]
    target: Target
    decimal: str | None = None


@dataclass(frozen=True)
class RawPreprocessing:
    """The input columns of a table whose models get unscaled values, and do their own preprocessing.

    Each column is one input element. A numeric target is not scaled either.
    """

    columns: tuple[RawColumn, ...]
    target: Target
    decimal: str | None = None


@dataclass(frozen=True)
class ImagePreprocessing:
    """Preprocessing for images of `shape` (channels, height, width).

    A pixel becomes `(value − low) / (high − low)`, clipped to 0…1 and rounded to float16. Raw images are height ×
    width, or have a channel axis, which comes last if `channels_last`.
    """

    name: str
    shape: tuple[int, int, int]
    low: float
    high: float
    channels_last: bool
    target: Target


@dataclass(frozen=True)
class TextPreprocessing:
    """Preprocessing for text: sequences of `length` tokens, which are UTF-8 bytes unless there is a tokenizer."""

    length: int
    vocabulary: int
    has_tokenizer: bool


Column = NumberColumn | CategoryColumn | RawColumn
Tabular = TablePreprocessing | RawPreprocessing
Supervised = Tabular | ImagePreprocessing  # has a target column
Preprocessing = Supervised | TextPreprocessing
