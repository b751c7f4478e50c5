"""Content-addressed artefact storage: verified IPFS reads, an on-disk block store, and writes to an IPFS node."""
