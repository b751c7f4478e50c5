"""The name of `services.gateway` in releases up to 0.3.0. Its modules are aliases; see `zarathustra/compat`."""
