"""The synchronous `create_…` functions. Import them from `zarathustra`."""
