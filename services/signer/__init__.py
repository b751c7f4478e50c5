"""Signer service: holds an operator's voting key and slashing-protection database, and signs its validators' votes."""
