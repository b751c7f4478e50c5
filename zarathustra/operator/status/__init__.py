"""Reports an operator's on-chain status: operator set membership, stake and earnings."""
