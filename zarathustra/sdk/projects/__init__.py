"""What all projects have in common: artefacts, terms, the project folder, and reading a published project."""
