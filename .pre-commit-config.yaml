# Fast checks before a commit, with the project's own locked tools: run `make prepare` first.
# They change nothing. `make test` has more; types and tests are too slow for a commit.
repos:
  - repo: local
    hooks:
      - id: format
        name: format (ruff)
        entry: .venv/bin/ruff format --check --force-exclude
        language: system
        types_or: [python, pyi]
      - id: lint
        name: lint (ruff)
        entry: .venv/bin/ruff check --force-exclude
        language: system
        types_or: [python, pyi]
      - id: layers
        name: layers (import-linter)
        entry: .venv/bin/lint-imports --no-cache
        language: system
        types: [python]
        pass_filenames: false
