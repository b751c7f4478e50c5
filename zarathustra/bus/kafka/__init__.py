"""The Kafka implementation of the message bus, and administration of its topics and ACLs."""
