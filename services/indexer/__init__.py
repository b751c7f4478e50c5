"""Indexer service: publishes contract events to Kafka, and retracts those that a reorg removes."""
