"""A host's steps on chain: opening a competition, inviting entrants, releasing the test set, and closing."""
