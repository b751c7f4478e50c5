"""Keys, keystores, BLS and ECDSA signatures, and the slashing-protection database (the vote log)."""
