"""The read-only JSON API: endpoints, the event stream, response caching and error handling."""
