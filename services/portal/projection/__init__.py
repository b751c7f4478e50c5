"""The portal's read model: SQL tables built from the records on the bus, which the pages and the API query."""
