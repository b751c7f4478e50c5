"""The protocol's types and decisions, as pure functions with no clock, randomness, environment, logging or I/O."""
