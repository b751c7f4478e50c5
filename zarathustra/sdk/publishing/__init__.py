"""Checks a project folder, publishes it, and pays its reward into escrow."""
