"""Development tools that install dependencies, run the checks, and generate documents."""
