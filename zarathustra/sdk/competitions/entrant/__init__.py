"""An entrant's steps: registering an entry, leaving it with relayers, and claiming the prize."""
