"""The legacy PyTorch engines `cpu` and `cuda`, with fixed kernel selection and a numerical stability check.

Only projects that do not use an exact engine need this package.
"""
