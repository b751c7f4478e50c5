"""The steps that owners and contributors wait for, beside their own libraries."""
