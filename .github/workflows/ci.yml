name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        part: [lint, race, test, integration]
    env:
      XDG_CACHE_HOME: /tmp/ci-cache
      GOMODCACHE: /tmp/ci-cache/modules
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests build the last release from the history
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
          cache: false # its one cache would be that of the job that ends first
      - uses: actions/setup-node@v4
        with:
          node-version-file: ctld/http/web/ui/package.json
      - uses: actions/cache@v4
        with:
          path: /tmp/ci-cache
          key: ${{ matrix.part }}-${{ hashFiles('go.mod', 'go.sum') }}-${{ github.sha }}
          restore-keys: ${{ matrix.part }}-${{ hashFiles('go.mod', 'go.sum') }}-
      - name: Allow user namespaces, which the container tests need
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - name: Require the privileges without which .ci/run accepts more skips
        run: sudo unshare --mount true
      - name: Run as root, for the tests of cgroups and other users
        run: sudo --preserve-env=CI,XDG_CACHE_HOME,GOMODCACHE env "PATH=$PATH" .ci/run ${{ matrix.part }}
      - name: Let the runner save the cache
        run: sudo chown -R "$USER" /tmp/ci-cache

  # Not part of .ci/run, because its result depends on a database on the internet.
  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable # go.mod names the oldest release, which lacks later security fixes
          cache: false
      - run: make vulncheck
