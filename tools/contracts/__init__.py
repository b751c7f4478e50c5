"""Solidity checks beyond `forge test`: slither, coverage, and the invariant campaign."""
