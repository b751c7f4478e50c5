"""Deployment files: the Docker image, Docker Compose, the Helm chart, Grafana dashboards and Prometheus alerts."""
