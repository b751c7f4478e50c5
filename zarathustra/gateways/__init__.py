"""Finds operators' gateways on chain and sends them guarded HTTP requests. Shared by gateways and users' clients."""
