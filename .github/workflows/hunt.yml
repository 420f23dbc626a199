# Fresh seeds against other people's servers and libraries. A job uploads what it finds, and fails
# only if elara itself breaks.
name: hunt

on:
  schedule:
    - cron: "17 8 * * 6"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    # The default is sh in a container, and PowerShell on Windows.
    shell: bash

jobs:
  hunt:
    strategy:
      fail-fast: false
      matrix:
        job: [etcd, galera, mongodb, clusters, stores, libraries]
    runs-on: ubuntu-24.04
    container:
      # The same image as in ci.yml.
      image: rust:1.95-bookworm
      # elara traces the servers.
      options: --init --cap-add SYS_PTRACE --security-opt seccomp=unconfined
      volumes:
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    timeout-minutes: 100
    steps:
      # GitHub promises only 14 GB, which the builds and the servers must share.
      - name: Free the disk space of the runner's Android and .NET SDKs
        if: runner.environment == 'github-hosted'
        run: find /unused -mindepth 2 -delete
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
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: Swatinem/rust-cache@v2
        with:
          # The action prunes target before it saves it, which would break the servers in there.
          cache-targets: false
      - run: .ci/hunt ${{ matrix.job }}
        # This leaves time to upload what was found.
        timeout-minutes: 90
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: hunt-${{ matrix.job }}
          path: target/hunt
