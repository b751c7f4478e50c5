"""Runs `tests/containers` on Docker and Kubernetes: the user's own, or an isolated node that is built from packages."""
