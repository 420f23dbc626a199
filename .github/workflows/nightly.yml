# The long sweeps, the instruction counts and the comparisons with similar tools.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    # The default is sh in a container, and PowerShell on Windows.
    shell: bash

jobs:
  nightly:
    strategy:
      fail-fast: false
      matrix:
        job: [properties, protocols, mutants, real-bugs, async, libraries, object-stores, kernel, storage, crash-tests, servers, findings, benchmark, docs, release]
    runs-on: ubuntu-24.04
    container:
      # The same image as in ci.yml. The instruction counts depend on the Rust version too.
      image: rust:1.95-bookworm
      # The tests trace programs, and mount ext4 from loop devices.
      options: --init --privileged
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 100
    steps:
      # GitHub promises only 14 GB, which the builds and the servers must share.
      - name: Free the disk space of the runner's Android and .NET SDKs
        if: runner.environment == 'github-hosted'
        run: find /unused -mindepth 2 -delete
      # The kernel adds loop devices on demand, but they do not appear in a container's /dev.
      - name: Create loop device files
        run: |
          for number in {0..31}; do
            [ -e "/dev/loop$number" ] || mknod "/dev/loop$number" b 7 "$number"
          done
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The job `release` builds the examples of an old commit. 0 means the whole history.
          fetch-depth: ${{ matrix.job == 'release' && '0' || '1' }}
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
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest@0.9.143
      - uses: Swatinem/rust-cache@v2
        with:
          # The action prunes target before it saves it, which would break the servers in there.
          cache-targets: false
      - run: .ci/nightly ${{ matrix.job }}
        # This leaves time to upload the failures.
        timeout-minutes: 90
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failures-${{ matrix.job }}
          path: |
            target/elara
            docs/**/target/elara
            docs/**/*proptest-regressions
            src/**/target/elara
            src/**/*proptest-regressions
            tests/**/target/elara
            tests/**/*proptest-regressions

  # What a new user gets. The other jobs pin their Rust.
  latest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      RUSTUP_TOOLCHAIN: stable
      # The same cases as in .ci/run, so that only a new Rust makes a difference.
      PROPTEST_RNG_SEED: 1
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: rustup toolchain install stable --component clippy,rustfmt --no-self-update
      - name: The README's first command, without a warning
        run: cargo run --locked -- run west-coast-partition
        env:
          CARGO_BUILD_WARNINGS: deny
      - run: cargo test --locked --no-fail-fast
      - name: The starters
        run: cargo test --locked --no-fail-fast --package tickets --package counter
      - name: What must be fixed before the pinned version is raised
        continue-on-error: true
        run: |
          status=0
          cargo clippy --workspace --all-targets --locked -- -D warnings || status=1
          cargo clippy --workspace --test '*' --locked -- -D warnings || status=1
          cargo fmt --all --check || status=1
          exit "$status"
