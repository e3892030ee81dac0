name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  # Not in .ci/run, which must work with a registry that has no advisories.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Development dependencies count too: the dashboard's libraries are bundled from them.
      - run: npm audit --package-lock-only --audit-level=moderate
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    container:
      image: node:26-bookworm
      # The tests make network namespaces and start engines, whose storage cannot lie on the container's own overlay.
      options: --privileged --init --cgroupns host --volume /tmp --volume /lib/modules:/lib/modules:ro
    env:
      # The checkout belongs to the runner's user, and the compatibility tests read its history as root.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: '*'
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run ${{ matrix.shard }}/${{ strategy.job-total }}
