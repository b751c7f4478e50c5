"""Sets up an operator: keys, registration, stake, restaking, and the settings of its containers."""
