"""The relayer: pays gas and lends bonds for the entrants of competitions, and keeps their leaderboards."""
