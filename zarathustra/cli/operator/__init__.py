"""CLI commands for operators: `zarathustra operator`, `topics` and `dead-letters`."""
