"""Store service: keeps artefacts in a directory and serves them through a subset of the IPFS API."""
