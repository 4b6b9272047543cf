name: Prepare the container
description: Installs micromamba and the programs of the checks, starts Docker, and restores the build cache.
inputs:
  cache:
    description: Name of the cache, if the job has one.
    default: ""
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
      if: inputs.cache
      with:
        path: |
          /usr/local/cargo/registry
          /cache
          target
        key: ${{ inputs.cache }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'tools/build-rocksdb', 'tools/long-tests.toml') }}
        restore-keys: ${{ inputs.cache }}-
    - run: make prepare-runner
      shell: bash
