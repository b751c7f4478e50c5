"""Model scoring: the inference engines, metrics, sandboxed workers, and the code that schedules them."""
