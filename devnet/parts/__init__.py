"""The third-party infrastructure of a local network: an Ethereum node and a Kafka broker, both on loopback."""
