"""The database queries behind the pages and the API, one module for each topic."""
