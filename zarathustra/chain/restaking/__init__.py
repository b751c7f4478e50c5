"""Restaking: reading operators' restaked funds, calling EigenLayer, and deploying our EigenLayer adapter."""
