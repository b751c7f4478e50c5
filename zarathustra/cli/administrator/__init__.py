"""CLI commands for deploying and administering a network: `zarathustra admin`."""
