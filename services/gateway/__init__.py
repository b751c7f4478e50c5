"""Gateway: accepts uploads, keeps the network's files, and exchanges files and records with other operators."""
