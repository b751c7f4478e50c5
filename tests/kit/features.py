"""Encodes a whole table, without hiding a test set."""

from zarathustra.datasets.features import Features, find_labelled_rows, is_classification
from zarathustra.datasets.tables.table import Table
from zarathustra.kinds.fitting import fit_features


def build_features(table: Table) -> Features:
    return fit_features(table, find_labelled_rows(table), has_classes=is_classification(table, forced=False))
