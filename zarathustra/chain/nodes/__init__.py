"""Access to Ethereum RPC nodes: a JSON-RPC client with failover, response validation, and a web3.py provider."""
