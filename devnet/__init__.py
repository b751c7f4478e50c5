"""A complete local network for the demo, experiments and end-to-end tests."""

import zarathustra  # noqa: F401  (modules that moved keep their old names)
