"""The way of a model from its owner through a contributor to a visitor who has only the exported folder."""
