"""Deploys the contracts, and sends the administrators' calls."""
