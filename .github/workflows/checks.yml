name: Checks

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    name: make ${{ matrix.target }}
    strategy:
      fail-fast: false
      matrix:
        target: [verify, test, slow, compose-check]
    timeout-minutes: 90
    runs-on: ubuntu-24.04
    # The checks need Debian 12 and root. Some of them create network namespaces and containers.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g # the tests run programs from there
      volumes: [/var/lib/docker]
      env:
        DOCKER_HOST: unix:///run/inner-docker.sock # the usual socket is the runner's, which has other ports and files
        XDG_CACHE_HOME: /cache
        GIT_CONFIG_COUNT: "1" # the checkout belongs to the user of the runner
        GIT_CONFIG_KEY_0: safe.directory
        GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          fetch-depth: 0 # the linters and the upgrade test need earlier commits
          persist-credentials: false
      - uses: ./.github/actions/prepare
        with:
          cache: ${{ matrix.target }}
      - run: make ${{ matrix.target }}
