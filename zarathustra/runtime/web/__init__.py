"""Helpers for public HTTP services: request bodies, error responses, the SSRF guard and EigenLayer's APIs."""
