"""Exchanges operators' signed proposals and votes between this site's Kafka broker and the other gateways.

own broker ─▶ BrokerTail ─┐               ┌─▶ RecordRoutes ─▶ GET /v1/records ─▶ peers
                          ├─▶ RecordLog ──┤
peers ─▶ Feed (polling) ──┘               └─▶ Importer ─▶ own store (reports), then own broker
"""
