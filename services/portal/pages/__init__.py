"""The portal's HTML pages: routes, Jinja templates, static files, and plots that are drawn on the server."""
