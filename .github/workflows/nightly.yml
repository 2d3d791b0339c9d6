name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: test:all
            run: .ci/install_tools && npm run test:all -- --strict-skips
          - name: test:long
            run: .ci/install_tools && npm run test:long -- --strict-skips --round "$GITHUB_RUN_NUMBER"
          - name: mutations
            run: npx bun scripts/mutations/mutate.ts --stop-at-first
          - name: health verdict
            run: npx bun scripts/simulation/simulate.ts --health --seeds 2000
          - name: advisories
            run: npm audit --include=dev
          - name: fuzzing
            run: npm run fuzz -- --for 30m --seed "$GITHUB_RUN_NUMBER"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: npm ci
      - run: ${{ matrix.run }}
        env:
          # The runner has Chrome. Ubuntu's chromium package is a snap.
          TEST_CHROMIUM: /usr/bin/google-chrome

  platforms:
    name: ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025, ubuntu-24.04-arm]
    defaults:
      run:
        # PowerShell would remove the "--" from npm's arguments.
        shell: bash
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
          cache: npm
      - run: npm ci
      - run: npm run build
      - run: npm test -- --only smoke
      - run: node scripts/bootstrap.mjs scripts/platforms/journey.ts
