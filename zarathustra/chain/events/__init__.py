"""Reading contract events: log queries within providers' limits, a reorg-aware follower, and fast decoding."""
