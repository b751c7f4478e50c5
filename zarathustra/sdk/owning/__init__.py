"""Actions of project owners: check a project, publish and fund it, and release its test set."""
