"""The relayer's SQL. Each table belongs to one module, and only the views in `schema.py` cross those boundaries."""
