"""Code shared by an operator's services: reading chain state, evaluating tasks and voting."""
