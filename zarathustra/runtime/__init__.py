"""The service framework: settings, lifecycle, health checks, HTTP, signed records and the Kafka consumer loop."""
