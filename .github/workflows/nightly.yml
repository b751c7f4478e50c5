name: nightly

# Checks that are too slow for every change.
# The release maintainer pins each action to a full commit hash before the repository becomes public.
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly
  cancel-in-progress: false

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: make prepare
      - id: list
        name: List the parts of the nightly run
        run: |
          .venv/bin/python - >> "$GITHUB_OUTPUT" <<'END'
          import json
          from tools.checks import build_nightly_checks
          # The gate's check `k8s` runs here too, because only `make nightly` installs promtool for the alerts' tests.
          print("names=" + json.dumps(["k8s", *(check.name for check in build_nightly_checks())]))
          END

  # Each part has its own job, because all of them together take longer than a job may.
  nightly:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the upgrade test builds the previous release
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Let `make nightly` install the real parts of its tests, from Go, Debian and conda-forge
        uses: mamba-org/setup-micromamba@v3
      - name: Start a local cluster for the chart's tests
        if: startsWith(matrix.part, 'chart')
        uses: helm/kind-action@v1
      - run: sudo apt-get update
      - run: make nightly ARGS="--only $PART"
      - name: Run the tests that need root to create mounts and network namespaces
        if: matrix.part == 'kubernetes' || matrix.part == 'rehearsal'
        env:
          TESTS: ${{ matrix.part == 'kubernetes' && 'tests/k8s' || 'tests/e2e/deploy' }}
        run: |
          eval "$(.venv/bin/python -m tools.real_parts)"
          sudo --preserve-env=KUBERNETES_PROGRAMS,KUBERNETES_CONTROLLERS,WEB_PROGRAMS \
            .venv/bin/python -m pytest -q -m slow "$TESTS"
