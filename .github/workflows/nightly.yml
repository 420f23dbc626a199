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
    # The scripts install packages of Debian 12. The tests trace programs, and turn off their address randomisation.
    container:
      image: rust:1-bookworm
      options: --init --cap-add SYS_PTRACE --security-opt seccomp=unconfined
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .ci/nightly
