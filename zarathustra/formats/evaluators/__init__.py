"""JSON evaluators, which define how test samples are generated from a seed, their targets, and the metric."""
