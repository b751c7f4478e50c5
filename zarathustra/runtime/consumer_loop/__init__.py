"""The Kafka consumer loop: routes records to handlers, with ordering, retries, dead letters and telemetry."""
