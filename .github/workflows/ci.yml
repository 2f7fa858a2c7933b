# Runs every part of `.ci/run all`, and the quick tests on macOS. Parts that share a build share a job.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  parts:
    name: ${{ matrix.parts }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        parts:
          - style scripts io_free bare_node rustdoc docs package
          - first_tier
          - apple portable
          - real more_real
          - long more_long studies planted
          - rest notebooks wheel benchmark
    container:
      # `.ci/stores` installs Debian's packages, as root.
      image: rust:1.95-bookworm
      # The tests on real processes need FUSE and namespaces. Some of their servers keep their data in /dev/shm, which has 64 MB by default.
      options: --init ${{ contains(matrix.parts, 'real') && '--privileged --shm-size=1g' || '' }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends python3-venv shellcheck fuse3 procps
      # Some tests give up root, and Ubuntu 24.04 then denies them all rights in a user namespace. The setting belongs to the runner's
      # kernel, so Docker's `--sysctl` does not accept it, but a privileged container can change it. The runner ends with the job.
      - name: Allow user namespaces without root
        if: contains(matrix.parts, 'real')
        run: |
          sysctl --ignore --write kernel.apparmor_restrict_unprivileged_userns=0
          # If they are still forbidden, fail before the long build.
          setpriv --reuid=65534 --regid=65534 --clear-groups unshare --map-root-user --net --mount true
      - run: bash .ci/run ${{ matrix.parts }}
        env:
          ONLY_BASIC_TOOLS: 1
  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup default 1.95
      - run: cargo test --workspace
