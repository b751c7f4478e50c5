"""The linter and the type checker for JavaScript, with their settings."""
