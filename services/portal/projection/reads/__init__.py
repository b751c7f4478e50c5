"""What pages and API ask the tables, a module a topic."""
