"""The kinds of data, one folder each. `base.py` says what a kind provides, and `registry.py` lists them."""
