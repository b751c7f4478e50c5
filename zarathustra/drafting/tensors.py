"""The names of the tensors in a data set of labelled rows."""

from zarathustra.formats.preprocessing import Supervised

INPUT, TARGET, GROUP, WEIGHT = "x", "target", "group", "weight"  # the tensors that `project init` writes


def list_extra_columns(table: Supervised) -> dict[str, str]:
    """Return the names of the columns that are neither inputs nor targets, by the name of their tensor."""
    names = {GROUP: table.group, WEIGHT: table.weight}
    return {tensor: name for tensor, name in names.items() if name is not None}
