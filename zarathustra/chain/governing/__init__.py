"""Administration of a deployment: privileged calls, permissions, and the timelock that delays them."""
