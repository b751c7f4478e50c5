"""The performer service: evaluates a task when its operator is selected, and proposes the result."""
