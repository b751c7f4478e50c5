"""The shared upload service, which takes models and test sets for operators that have no gateway."""
