# The quick tests and the README's app, on each system that users develop on.
name: push

on:
  push:
  pull_request:

permissions:
  contents: read

jobs:
  systems:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - run: npm ci
      - run: npm run build
      - name: The README's steps, in the system's default shell
        run: |
          mkdir "../shop"
          npm pack --pack-destination ../shop
          cd ../shop
          npm init -y
          npm install ./sojourn-0.12.0.tgz express
      - name: The README's app
        run: node tools/suite/dist/readme-app.js ../shop
      - if: ${{ !cancelled() }}
        run: npm test
