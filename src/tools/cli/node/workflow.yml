name: simulation

on: [push, pull_request]

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    env:
      # Optimises this crate too.
      CARGO_PROFILE_DEV_OPT_LEVEL: 2
    steps:
      - uses: actions/checkout@v6
      - name: Property tests and regression tests
        run: cargo test
      # The log has a command for each failure that replays it without any artifact.
      - name: Sweep new seeds
        run: >-
          {command} sweep {name}
          --seeds "${GITHUB_RUN_NUMBER}000..${GITHUB_RUN_NUMBER}999" --for 5m --max-failures 3
          --no-remember --keep target/elara --report target/sweep.html
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failures
          path: |
            target/elara
            target/sweep.html
