"""Data previews, tables and ONNX files, computed from a project's untrusted files in a separate process."""
