name: Smoke test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # the newest versions change without a commit

permissions:
  contents: read

jobs:
  smoke:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        versions: [pinned, newest]
        include:
          - versions: pinned
            python: "3.14"
          - versions: newest
            python: "3.14"
          - os: ubuntu-latest
            versions: colab
            python: "3.13"
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: .ci/smoke ${{ matrix.versions }}
        shell: bash
