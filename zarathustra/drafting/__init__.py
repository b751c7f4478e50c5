"""The parts of `project init` that all kinds of data share: options, splits, labels, metrics and baselines."""
