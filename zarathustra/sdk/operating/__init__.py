"""SDK for operators and administrators: keys, registration, stake, restaking, deployment and admin calls."""
