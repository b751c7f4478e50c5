"""Helpers for the tier `containers`: a user's terminal, and a Helm release on a real cluster."""
