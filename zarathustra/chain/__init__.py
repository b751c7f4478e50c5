"""Ethereum access: the RPC client, contract calls and events, transactions, and deployment."""
