"""Linux sandbox for untrusted models and code: process isolation, message framing, and worker management."""
