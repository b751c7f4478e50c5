"""Parsing and formatting of human-facing text: amounts, dates, configuration files and outcomes."""
