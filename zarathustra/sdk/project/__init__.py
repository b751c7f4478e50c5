"""What a project consists of: its artefacts and terms, the folder that holds them, and their download."""
