"""Sending transactions from one account: fees, nonces, replacement and receipts."""
