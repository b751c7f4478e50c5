"""Upload service: accepts models from contributors who have no IPFS node, and pins those that are revealed."""
