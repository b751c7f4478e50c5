"""Builds a new competition or its next round for `project init`, from the parts that its kind of data supplies."""
