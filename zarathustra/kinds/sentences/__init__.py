"""Sentences: one text for each row, with a class or a number to predict."""
