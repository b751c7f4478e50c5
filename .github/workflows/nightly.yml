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
    timeout-minutes: 30
    outputs:
      names: ${{ steps.list.outputs.names }}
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
      - name: Build geth once for all parts
        run: python -m tools.real_parts DEVNET_GETH
      - run: make prepare
      - id: list
        name: List the parts of the nightly run
        run: |
          .venv/bin/python - >> "$GITHUB_OUTPUT" <<'END'
          import json, sys
          from tools.checks import build_nightly_checks
          from tools.containers.suites import ISOLATED_SUITES
          print(f"::warning::Not run, because hosted runners lack cgroup v1: {', '.join(ISOLATED_SUITES)}", file=sys.stderr)
          print("names=" + json.dumps([one.name for one in build_nightly_checks() if one.name not in ISOLATED_SUITES]))
          END

  # Each part has its own job, because all of them together take longer than a job may.
  nightly:
    needs: parts
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    env:
      PART: ${{ matrix.part }}
      PROMTOOL: /usr/bin/promtool # `.ci/run` installs it
      NEEDS_ROOT: ${{ contains(fromJSON('["classroom", "kubernetes", "one-server", "rehearsal"]'), matrix.part) }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the upgrade test builds the previous release
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Let `make nightly` install the real parts of its tests, from Go, Debian and conda-forge
        uses: mamba-org/setup-micromamba@v3
      - name: Start a local cluster for the chart's tests
        if: startsWith(matrix.part, 'chart')
        uses: helm/kind-action@v1
      - name: Install Wine for the client's test on Windows
        if: matrix.part == 'windows-client'
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends wine wine64
      - uses: actions/cache@v5
        with:
          path: .cache/real-parts/geth
          key: geth-${{ runner.os }}-${{ runner.arch }}-${{ hashFiles('devnet/parts/geth.py') }}
      - run: .ci/run --install-only
      - if: env.NEEDS_ROOT != 'true'
        run: make nightly ARGS="--only $PART"
      - name: Run a part that needs root to create mounts and network namespaces
        if: env.NEEDS_ROOT == 'true'
        run: |
          make prepare
          eval "$(.venv/bin/python -m tools.real_parts)"
          chmod o+x "$HOME" # services read the checkout as other users
          sudo --preserve-env env "PATH=$PATH" .venv/bin/python -m tools.checks --nightly --only "$PART"
