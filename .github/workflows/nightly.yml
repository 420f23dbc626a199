# The long sweeps, the instruction counts and the comparisons with similar tools.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    # The scripts install packages of Debian 12. The tests trace programs, and mount ext4 from a loop device.
    container:
      image: rust:1-bookworm
      options: --init --privileged
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/nightly
