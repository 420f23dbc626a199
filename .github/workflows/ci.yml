# The gate on Linux, and `cargo test` on macOS and Windows. The whole gate is in .ci/run, so that it
# runs in the same way on your machine.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    # The default is sh in a container, and PowerShell on Windows.
    shell: bash

jobs:
  gate:
    strategy:
      fail-fast: false
      matrix:
        job: [readme, lint, browser, programs, simulator, examples]
    runs-on: ubuntu-24.04
    container:
      # The scripts install Debian 12 packages. Rust is pinned, here and in nightly.yml, because a
      # new release brings new lints.
      image: rust:1.95-bookworm
      # The tests trace programs, and turn off their address randomisation.
      options: --init --cap-add SYS_PTRACE --security-opt seccomp=unconfined
    timeout-minutes: 70
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Let root use the checkout, which belongs to the runner's user
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Debian 12 has Node.js 18. Some tests look only in /usr/bin, so setup-node would not do.
      - name: Install Node.js 20
        run: |
          url=https://deb.nodesource.com key=/usr/share/keyrings/nodesource.asc
          curl --fail --no-progress-meter --output "$key" "$url/gpgkey/nodesource-repo.gpg.key"
          echo "deb [signed-by=$key] $url/node_20.x nodistro main" >> /etc/apt/sources.list
          apt-get -qq update
          apt-get -qq install --yes nodejs
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.job }}
      - run: .ci/run ${{ matrix.job }}
        # A step that times out fails, so its failures are still uploaded.
        timeout-minutes: 40
      - run: tests/release/package
        if: github.ref_type == 'tag' && matrix.job == 'lint'
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failures-${{ matrix.job }}
          path: |
            **/target/elara
            **/proptest-regressions
            **/*.proptest-regressions
      - name: Keep the tests' output folders out of the cache
        run: find target -mindepth 1 -maxdepth 1 ! -name debug ! -name quick -exec rm -rf {} +

  # No lints run here, so the runner's own stable Rust will do.
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    env:
      # The same cases as in .ci/run.
      PROPTEST_RNG_SEED: 1
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked --no-fail-fast
        timeout-minutes: 35
      - name: The slower tests of sockets, files, paths and tasks
        run: >
          cargo test --locked --test long --test async-long --
          command_line::edited_outputs:: command_line::playground:: command_line::shipped::
          exploring::losses:: cancellation:: races:: stores::
        timeout-minutes: 15
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failures-${{ matrix.runner }}
          path: |
            **/target/elara
            **/proptest-regressions
            **/*.proptest-regressions
