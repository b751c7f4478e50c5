"""General commands: profiles, shell completion, reason codes, and verification of verdicts."""
