"""The legacy engines `exact` and `exact-large`: bit-identical inference using exact float64 sums."""
