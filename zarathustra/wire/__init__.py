"""Serialization of core values. This is the only package that imports the generated protobuf messages."""
