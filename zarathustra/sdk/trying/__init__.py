"""Local trial runs of evaluators and models, which owners and contributors use before they pay anything."""
