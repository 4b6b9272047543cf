name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/checks.yml

  release:
    needs: checks
    permissions:
      contents: write
      packages: write
    timeout-minutes: 180
    runs-on: ubuntu-24.04
    # The images get the libraries of this container.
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
          persist-credentials: false
      - uses: ./.github/actions/prepare
      # The build scripts of the dependencies run without the key.
      - run: make portable-amd64 portable-arm64
      - shell: bash
        run: |
          if [ -n "$KEY" ]; then
            install -m 600 /dev/stdin /tmp/key <<<"$KEY"
            export SIGNING_KEY=/tmp/key
          fi
          unset KEY
          make --assume-old=portable-amd64 --assume-old=portable-arm64 dist
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
          SIGNING_PASSPHRASE: ${{ secrets.SIGNING_PASSPHRASE }}
      - run: make dist-check
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
          PUBLISH_UNSIGNED: ${{ vars.PUBLISH_UNSIGNED }}
