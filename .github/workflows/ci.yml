name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          # The number of commits selects the seeds, so that a local run repeats this one.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run
        env:
          # The runner has Chrome. Ubuntu's chromium package is a snap.
          TEST_CHROMIUM: /usr/bin/google-chrome

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # The packages in the binary are development dependencies, so none may be omitted.
      - run: npm audit --include=dev
