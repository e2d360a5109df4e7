# Everything that `.ci/run` leaves out, on new seeds. The end of the log says how to repeat a failed part.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        # The parts of tools/suite/src/parts.ts. A test compares the two lists.
        part:
          - examples
          - random
          - worlds
          - bugs
          - load
          - processes
          - frameworks
          - packages
          - engines
          - services
          - nemesis
          - age
          - kubernetes
          - containers
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # MongoDB and Valkey come from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
      - run: docker pull postgres:17-alpine
      - run: npm ci
      - run: npm run test:all -- ${{ matrix.part }}
        env:
          INSTALL: 1
