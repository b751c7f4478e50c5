"""Chain state as the operator's own RPC nodes report it: the head, tasks and their seeds."""
