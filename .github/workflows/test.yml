name: test

# The gate, which installs what it needs.
# The release maintainer pins each action to a full commit hash before the repository becomes public.
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/cache@v5
        with:
          path: .cache/real-parts/geth
          key: geth-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('devnet/parts/geth.py') }}
      - run: .ci/run # builds geth with the runner's Go, unless it is cached
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: pages
          path: /tmp/pytest-of-*/pytest-*/**/*.png
          if-no-files-found: ignore
