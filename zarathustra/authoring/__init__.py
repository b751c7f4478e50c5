"""Project creation. Its only product is a project's folder, which `sdk.publishing` checks and publishes."""
