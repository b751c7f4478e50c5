"""Contract events and operator messages as immutable values, and the histories derived from them."""
