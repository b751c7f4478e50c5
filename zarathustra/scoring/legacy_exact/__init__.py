"""Models computed to the same bits on every machine: the engines `exact` and `exact-large`."""
