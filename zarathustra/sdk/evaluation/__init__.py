"""Local evaluation of models and evaluators, which owners and contributors run before they pay anything."""
