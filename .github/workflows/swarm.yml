# Searches for faults every night, with seeds that no earlier run has had.
name: Swarm

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
        with:
          # Plans with an upgrade build the last release from its commit.
          fetch-depth: 0
      - uses: ./.github/actions/toolchains
      # Faults of disks need loop devices.
      - run: >-
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME"
          tests/swarm --seeds "${GITHUB_RUN_NUMBER}0000..${GITHUB_RUN_NUMBER}9999" --jobs 3 --minutes 120 --output evidence
      - if: failure()
        run: sudo chown --recursive "$USER" evidence
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: evidence
          path: evidence
