"""Parsers for tables: CSV, Parquet, JSON, workbooks, and tables in memory."""
