"""The connection to a network: its network file, the chain and IPFS clients, and polling."""
