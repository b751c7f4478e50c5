"""Data classes for a preprocessing file: table columns, images, sentences or text, and the prediction target."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Literal

from numpy.typing import NDArray

DATE_ORIGIN: Final = "2000-01-01"
UNIX: Final = "unix"  # the `date_order` of a column that the training file held as Unix times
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
    """A one-hot encoded column. Values are compared by `match_categories`. Missing and unseen values give all zeros.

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
    """One input element that a model receives unscaled, as a number or as an index into `categories`.

    Missing values and unknown categories become NaN. `index` selects one position of an array column. `is_numeric`
    marks categories that are whole numbers, such as barcodes, and are read and compared as numbers.

    `date_order` is None unless the values are dates. The `part` "day" of a date is the whole days since DATE_ORIGIN. If
    the column has times of day, the part "second" follows, with the whole seconds since midnight. A date without a
    `part` is in fractional days, as `preprocessing/2` defines it.
    """

    name: str
    categories: tuple[str, ...] = ()
    index: int | None = None
    date_order: str | None = None
    part: Literal["day", "second"] | None = None
    is_numeric: bool = False

    @property
    def label(self) -> str:
        """The element's name, such as `size`, `embedding[3]` or `sold[second]`."""
        if self.part == "second":
            return f"{self.name}[second]"
        return self.name if self.index is None else f"{self.name}[{self.index}]"

    @property
    def features(self) -> tuple[str, ...]:
        return (self.label,)


@dataclass(frozen=True)
class Target:
    """The column to predict. A model outputs one logit per class, or `(value − mean) / scale` for regression.

    The names in `classes` are safe to print, and to write into a script. `spellings` pairs such a name with the host's
    own text, if that has a line break, repeated spaces or an invisible character.
    """

    name: str
    classes: tuple[str, ...] = ()
    mean: float = 0.0
    scale: float = 1.0
    spellings: tuple[tuple[str, str], ...] = ()

    @property
    def exact_classes(self) -> tuple[str, ...]:
        """The classes as the host wrote them, for tables and predictions."""
        spellings = dict(self.spellings)
        return tuple(spellings.get(name, name) for name in self.classes)


class _Roles:
    """Defaults for the columns that are neither inputs nor the first target. Only tables can have them."""

    group: str | None = None
    weight: str | None = None
    other_targets: tuple[str, ...] = ()


@dataclass(frozen=True)
class TablePreprocessing(_Roles):
    """Preprocessing for a table: its input columns in feature order, and the training file's `decimal` mark.

    `group` names the column of anonymous group numbers, which contributors get for validation. It is not an input.
    """

    columns: tuple[NumberColumn | CategoryColumn, ...]
    target: Target
    decimal: str | None = None
    group: str | None = None


@dataclass(frozen=True)
class RawPreprocessing(_Roles):
    """The input columns of a table whose models get unscaled values, and do their own preprocessing.

    Each column is one input element. A numeric target is not scaled either, and `other_targets` names further ones.
    `group` and `weight` name the columns of anonymous group numbers and of row weights, which are not inputs.
    """

    columns: tuple[RawColumn, ...]
    target: Target
    decimal: str | None = None
    group: str | None = None
    weight: str | None = None
    other_targets: tuple[str, ...] = ()


@dataclass(frozen=True)
class ImagePreprocessing(_Roles):
    """Preprocessing for images of `shape` (channels, height, width).

    A pixel becomes `(value − low) / (high − low)`, clipped to 0…1 and rounded to float16. Raw images are height ×
    width, or have a channel axis, which comes last if `channels_last`.

    With `is_raw`, pixels stay bytes from 0 to 255, so that a data set holds twice as many. `rows` is then the CID of a
    zip archive with all public images, if there is one.
    """

    name: str
    shape: tuple[int, int, int]
    low: float
    high: float
    channels_last: bool
    target: Target
    is_raw: bool = False
    rows: str = ""


@dataclass(frozen=True)
class SentencePreprocessing(_Roles):
    """Preprocessing for the text column `name`. Each text becomes `length` token ids, with `padding` on the right.

    `tokenizer` is the content of a Hugging Face `tokenizer.json`. A numeric target is not scaled. `rows` is the CID of
    a Parquet file with the public texts and their targets, if there is one.
    """

    name: str
    length: int
    vocabulary: int
    padding: int
    tokenizer: str = field(repr=False)
    target: Target
    rows: str = ""


@dataclass(frozen=True)
class TextPreprocessing:
    """Preprocessing for text: sequences of `length` tokens, which are UTF-8 bytes unless there is a tokenizer."""

    length: int
    vocabulary: int
    has_tokenizer: bool


@dataclass(frozen=True)
class DataLink:
    """A data file that is hosted elsewhere, and its SHA-256 hash in hexadecimal."""

    url: str
    sha256: str


@dataclass(frozen=True)
class PredictionFiles:
    """The setup of a competition whose entries are files of predictions, which become lookup tables by row number.

    `sample` is the CID of the sample submission, whose ids define the row numbers. `files` is the CID of a zip archive
    with the owner's data, and is empty if all data is behind `links`.
    """

    id_column: str
    target: Target
    sample: str
    other_targets: tuple[str, ...] = ()
    files: str = ""
    links: tuple[DataLink, ...] = ()
    other_ids: tuple[str, ...] = ()

    @property
    def id_columns(self) -> tuple[str, ...]:
        """The columns that identify a row together."""
        return (self.id_column, *self.other_ids)

    @property
    def target_names(self) -> tuple[str, ...]:
        return (self.target.name, *self.other_targets)


Column = NumberColumn | CategoryColumn | RawColumn
Tabular = TablePreprocessing | RawPreprocessing
Media = ImagePreprocessing | SentencePreprocessing  # has one input column
Supervised = Tabular | Media  # has a target column
Preprocessing = Supervised | TextPreprocessing | PredictionFiles
