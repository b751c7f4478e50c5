"""Deploys the contracts, reads and writes deployment files, and verifies a deployment against the chain."""
