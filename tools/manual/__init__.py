"""Builds the manual as a static site. It needs only the standard library, because it also runs in the Dockerfile."""
