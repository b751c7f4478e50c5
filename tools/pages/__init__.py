"""Generators of the reference pages: one module for each page, with pure functions over the code's declarations."""
