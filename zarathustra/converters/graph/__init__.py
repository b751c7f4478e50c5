"""Builds the graph of a converted model from symbolic tensors and trees. All converters share it."""
