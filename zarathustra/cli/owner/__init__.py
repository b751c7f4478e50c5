"""CLI commands for project owners, who create, check, publish and fund projects."""
