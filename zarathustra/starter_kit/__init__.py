"""The starter kit that contributors get with a project: a brief, a training script and the training table."""
