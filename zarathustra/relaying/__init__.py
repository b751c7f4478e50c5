"""Free entry through a relayer: signed requests, the HTTP client, and the leaderboards that anybody can recompute."""
