"""Restaked stake: what AvsGovernance knows of it, EigenLayer, and the deployment of the adapter between them."""
