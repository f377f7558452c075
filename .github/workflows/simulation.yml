# Runs real nodes in the simulator every night, with seeds that no earlier run has had. A failed seed repeats on the same commit.
name: Simulation

on:
  schedule:
    - cron: "47 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/toolchains
      - run: >-
          cargo run --locked --release --bin synod-sim-nodes --
          --seeds "${GITHUB_RUN_NUMBER}00000..${GITHUB_RUN_NUMBER}99999" --jobs "$(nproc)" --minutes 120
