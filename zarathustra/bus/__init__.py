"""The message bus: an Apache Kafka client, and an in-memory implementation for tests."""
