# elara on Linux, for people on macOS and Windows. docs/guides/docker.md says how to build and start it.
# Rust stays in the image, because the tests of a service are built in it.
FROM rust:1-slim-trixie

# The languages of the example programs. Debian drops old versions of its packages, so none is pinned.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install --yes --no-install-recommends gdb golang-go nodejs python3 \
    && rm -rf /var/lib/apt/lists/*

# The sources stay too: `elara new --node` copies them into its crate.
COPY . /opt/elara
RUN cargo install --path /opt/elara --locked --target-dir /tmp/build \
    && rm -rf /tmp/build

WORKDIR /project
CMD ["bash"]
