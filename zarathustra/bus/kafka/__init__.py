"""The Kafka implementation of the message bus, and administration of its topics and ACLs."""

from zarathustra.moved import look_into

__getattr__ = look_into("zarathustra.bus.kafka.member")
