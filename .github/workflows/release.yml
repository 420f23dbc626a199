# Publishes the version that a tag names. The steps of each release:
#
# 1. Choose a version according to docs/reference/compatibility.md. Set it in Cargo.toml, including
#    the dependencies between elara's crates, and run `cargo update --workspace`.
# 2. In docs/changelog.md, rename the `Unreleased` heading to the version and date, as in
#    `## 0.1.0 (2027-02-01)`.
# 3. Push, and wait until the nightly workflow passes.
# 4. Push a tag such as `v0.1.0`.
#
# The first release also needs this set-up:
#
# 1. Push the repository to GitHub. Set `repository` in `[workspace.package]`, and inherit it in each
#    published crate. crates.io needs it to resolve the README's links.
# 2. Turn on GitHub's private vulnerability reporting, and name it as the contact in docs/SECURITY.md.
# 3. In the Pages settings, choose GitHub Actions as the source. Allow `v*` tags to deploy to the
#    `github-pages` environment.
# 4. Check that the crate names are still free. Create a crates.io token that can publish new crates
#    and updates. Store it as the secret CARGO_REGISTRY_TOKEN in a `crates-io` environment that only
#    `v*` tags may use.
# 5. Ask the crates.io team to raise your rate limit, because elara has many crates. Otherwise the
#    job `crates` fails after five new crates, and you must rerun it every ten minutes. A rerun skips
#    the crates that are already published.
# 6. Add `cargo install elara --locked` to the README, with links to the binaries and the site.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    # With this, a command that fails in a pipe fails its step.
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Compare the tag with the version of each published crate
        run: |
          versions=$(cargo metadata --no-deps --locked --format-version 1 |
            jq --raw-output '[.packages[] | select(.publish != []) | "v" + .version] |
              unique | join(" ")')
          [ "$versions" = "$GITHUB_REF_NAME" ] ||
            { echo "the tag is $GITHUB_REF_NAME, but the crates have $versions"; exit 1; }
      - name: Take the text of the release from the changelog
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" \
            '/^## / { inside = ($2 == version); next } inside' docs/changelog.md > notes.md
          [ -s notes.md ] ||
            { echo "docs/changelog.md has no section ${GITHUB_REF_NAME#v}"; exit 1; }
      - uses: actions/upload-artifact@v7
        with:
          name: release-notes
          path: notes.md

  gate:
    needs: version
    uses: ./.github/workflows/ci.yml

  binaries:
    needs: version
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { runner: macos-15-intel, target: x86_64-apple-darwin }
          - { runner: macos-15, target: aarch64-apple-darwin }
    runs-on: ${{ matrix.runner }}
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: cargo build --release --locked --bin elara --target "$TARGET"
        if: runner.os != 'Linux'
      # A program needs the glibc with which it was linked, or a newer one. This image has 2.34.
      - name: Build with the runner's Rust and the glibc of RHEL 9
        if: runner.os == 'Linux'
        run: |
          # The licences are copied from the runner's own sources of the crates.
          cargo fetch --locked
          docker run --rm --volume "$(rustc --print sysroot):/rust:ro" --volume "$PWD:$PWD" \
            --workdir "$PWD" almalinux:9 sh -ec "
              dnf --quiet --assumeyes install gcc
              PATH=/rust/bin:\$PATH cargo build --release --locked --bin elara --target $TARGET"
      - name: Check that the program starts on RHEL 9 and Debian 12
        if: runner.os == 'Linux'
        run: |
          program=$PWD/target/$TARGET/release/elara
          # Updates of RHEL 9 have added a few newer symbols, so a start there does not show this.
          needed=$(objdump --private-headers "$program" | grep --only-matching 'GLIBC_2[0-9.]*' |
            sort --version-sort | tail --lines=1)
          printf '%s\n' "$needed" GLIBC_2.34 | sort --version-sort --check=quiet ||
            { echo "the program needs $needed"; exit 1; }
          for image in redhat/ubi9-minimal debian:12-slim; do
            docker run --rm --volume "$program:/elara:ro" "$image" /elara run west-coast-partition
          done
      - name: Check that this machine makes the same runs as all others
        run: |
          for file in scenarios/west-coast-partition.json scenarios/total-power-failure.json; do
            digest=$("target/$TARGET/release/elara" run "$file" --format json |
              jq --raw-output .digest)
            grep "^$digest .* $file$" tests/common/digests.txt ||
              { echo "$file has the digest $digest here"; exit 1; }
          done
      - name: Pack the program with its licences and those of the crates in it
        run: |
          name=elara-$GITHUB_REF_NAME-$TARGET
          mkdir "$name"
          cp "target/$TARGET/release/elara" README.md LICENSE-APACHE LICENSE-MIT "$name"
          # Our own crates have a path as their third word.
          cargo tree --locked --package elara --target "$TARGET" \
            --edges normal,no-proc-macro --prefix none |
            awk 'NF == 2 { print $1 "-" substr($2, 2) }' | sort -u | while read -r crate; do
              mkdir -p "$name/licenses/$crate"
              find "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$crate" -maxdepth 1 -type f \
                \( -iname 'licen[cs]e*' -o -iname 'copy*' -o -iname 'notice*' \) \
                -exec cp {} "$name/licenses/$crate" ';'
            done
          tar -czf "$name.tar.gz" "$name"
      - uses: actions/upload-artifact@v7
        with:
          name: release-${{ matrix.target }}
          path: elara-*.tar.gz
          if-no-files-found: error

  site:
    needs: version
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: cargo install mdbook --version 0.5.2 --locked
      - run: docs/site/build
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site
          # The first publication of the crates may take longer than the default, which is a day.
          retention-days: 7

  # A published crate cannot be taken back, so everything else is built first.
  crates:
    needs: [gate, binaries, site]
    runs-on: ubuntu-24.04
    environment: crates-io
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Publish the crates that an earlier attempt has not published
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          crates=$(cargo metadata --no-deps --locked --format-version 1 |
            jq --raw-output '.packages[] | select(.publish != []) | .name')
          published=()
          is_complete=true
          for crate in $crates; do
            if cargo info --registry crates-io "$crate@${GITHUB_REF_NAME#v}" > /dev/null 2>&1; then
              published+=("--exclude=$crate")
            else
              is_complete=false
            fi
          done
          "$is_complete" || cargo publish --workspace --locked "${published[@]}"

  release:
    needs: crates
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: release-*
          merge-multiple: true
      - run: sha256sum elara-*.tar.gz > SHA256SUMS
      - run: >-
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "elara ${GITHUB_REF_NAME#v}"
          --notes-file notes.md elara-*.tar.gz SHA256SUMS
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

  pages:
    needs: crates
    runs-on: ubuntu-24.04
    permissions:
      id-token: write
      pages: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
