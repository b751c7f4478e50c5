"""The frozen engines `exact`, `cpu` and `cuda`. They keep the scores of existing projects, and get no new ops."""
