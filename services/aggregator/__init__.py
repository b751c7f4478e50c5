"""Aggregator service: combines attestations into BLS quorum certificates and posts them on chain."""
