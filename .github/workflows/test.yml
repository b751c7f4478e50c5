name: test

# The gate, divided among parallel jobs by its tiers.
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
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        tiers:
          - lint contracts
          - unit golden
          - chain
          - sandbox property
          - simnet conformance bus k8s
          - e2e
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
      - run: .ci/run --install-only # builds geth with the runner's Go, unless it is cached
      - name: Run the tiers
        env:
          TIERS: ${{ matrix.tiers }}
        run: make test ARGS="--only ${TIERS// / --only }"
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: pages of ${{ matrix.tiers }}
          path: /tmp/pytest-of-*/pytest-*/**/*.png
          if-no-files-found: ignore

  # One status for branch protection. A skipped job would count as passed, so this one always runs.
  test:
    needs: checks
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - env:
          RESULT: ${{ needs.checks.result }}
        run: test "$RESULT" = success
