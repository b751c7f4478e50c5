"""The network's status: whether it can pay a winner now, for `/v1/status` and the status page."""
