"""Process supervision for a local network, and reporting of its progress, memory use and gas costs."""
