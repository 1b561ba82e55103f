# Every group of .ci/run, side by side. actionlint accepts this file, but it has not run on GitHub.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  groups:
    runs-on: ubuntu-24.04
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "names=$(.ci/run --list | jq --raw-input . | jq --slurp --compact-output .)" >>"$GITHUB_OUTPUT"

  run:
    needs: groups
    name: ${{ matrix.group }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        group: ${{ fromJSON(needs.groups.outputs.names) }}
    container:
      image: debian:12
      # Tests mount small disks and make network namespaces. The processes that they kill need a process 1 that waits.
      options: --privileged --init
    env:
      CCACHE_DIR: /var/cache/ccache
      CCACHE_MAXSIZE: 1G
    steps:
      - name: Install what the checkout and the cache need
        run: apt-get -q update && apt-get -q install -y --no-install-recommends ca-certificates git zstd
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The lint compares with the first release.
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: /var/cache/ccache
          key: ccache-${{ matrix.group }}-${{ github.sha }}
          restore-keys: ccache-${{ matrix.group }}-
      - uses: mamba-org/setup-micromamba@v2 # It fetches helm and the API server for the chart's test.
        if: matrix.group == 'packages'
      - run: .ci/run "$GROUP"
        env:
          GROUP: ${{ matrix.group }}
