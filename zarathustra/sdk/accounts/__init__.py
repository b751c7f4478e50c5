"""A user's account: saved profiles, keystore passwords, payments, and the credit that the contracts hold for it."""
