"""Competitions whose entries are files of predictions, which operators score as lookup tables."""
