"""Read-only queries for projects, competitions, submissions and account balances."""
