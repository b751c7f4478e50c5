"""The rehearsal of a public launch, which tests/README.md describes."""
