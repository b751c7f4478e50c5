"""Portal service: the marketplace's website and read-only JSON API."""
