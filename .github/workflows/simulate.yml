# CI repeats one range of seeds, so that it is never flaky. This looks for new faults with fresh ones.
name: Simulate
on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  simulate:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: node:26-bookworm
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - --mix --seeds 4000 --keep-going --coverage
          - --seeds 500 --keep-going
          - --hunt
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm ci --no-audit --no-fund
      - run: npm run sim -- ${{ matrix.arguments }}
      - if: ${{ !cancelled() && matrix.arguments == '--hunt' }}
        run: SCOPE_RUNS=100 npx node test/unit/manager/controllers/kubernetes/scope.test.ts
      - if: ${{ !cancelled() && matrix.arguments == '--hunt' }}
        run: npm run test:slow -- soak
