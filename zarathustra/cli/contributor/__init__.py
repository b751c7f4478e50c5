"""CLI commands for contributors, who download a project, submit models and withdraw rewards."""
