# Checks the release of a tag, and builds its packages, each architecture with its own SHA256SUMS.
name: Packages

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          # It builds earlier releases from their commits.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      - run: sudo apt-get update && sudo apt-get install --yes etcd-client etcd-server kcat musl-tools
      # Tests mount file systems, and create network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" packaging/check-release --tag "$GITHUB_REF_NAME"

  build:
    needs: check
    strategy:
      matrix:
        machine: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.machine }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install --yes musl-tools
      - run: packaging/build
      - uses: actions/upload-artifact@v4
        with:
          name: packages-${{ runner.arch }}
          path: target/packages
          if-no-files-found: error
