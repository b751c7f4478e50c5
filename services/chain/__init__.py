"""The chain of a private network: geth, a durable block producer, and a filter for JSON-RPC requests."""
