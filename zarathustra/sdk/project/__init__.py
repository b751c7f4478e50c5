"""The definition of a project: its artefacts and terms, the folder that holds them, and how to download them."""
