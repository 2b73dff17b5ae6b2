# Publishes a release when its tag is pushed. See "Releases" in docs/internals/releases.md.
name: Release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+']

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  REGISTRY: ghcr.io

jobs:
  # This job runs the dependencies' code, and therefore has no right to publish.
  build:
    runs-on: ubuntu-24.04
    # Debian serves libpmix for both architectures from one source, and it is the system that the tests run on.
    container: golang:1.27-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check the tag
        run: |
          git config --global --add safe.directory "$PWD"
          make check-tag TAG="$GITHUB_REF_NAME"
      - name: Install the compilers
        run: |
          apt-get update -q
          apt-get install -y -q --no-install-recommends pkg-config libpmix-dev gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make release REPOSITORY="$REGISTRY/${GITHUB_REPOSITORY,,}"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write # the release
      packages: write # the image and the chart
      id-token: write # the attestations
      attestations: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v4
        with:
          name: release
          path: dist
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Install the emulator that builds the image for arm64
        run: sudo apt-get update -q && sudo apt-get install -y -q podman qemu-user-static
      # Podman, Helm and the attestations all read Docker's credentials.
      - name: Sign in to the registry
        run: printenv GH_TOKEN | docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin
      - name: Push the image and the chart
        id: push
        run: |
          version=${GITHUB_REF_NAME#v}
          repository=$REGISTRY/${GITHUB_REPOSITORY,,}
          make publish REPOSITORY="$repository" IMAGE_FLAGS="--label org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY"
          {
            cat "dist/$version.digests"
            echo "version=$version"
            echo "repository=$repository"
          } >>"$GITHUB_OUTPUT"
      - name: Attest the files
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: dist/${{ steps.push.outputs.version }}/SHA256SUMS
      - name: Attest the image
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.push.outputs.repository }}
          subject-digest: ${{ steps.push.outputs.image }}
          push-to-registry: true
      - name: Attest the chart
        uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.push.outputs.repository }}/charts/muster
          subject-digest: ${{ steps.push.outputs.chart }}
          push-to-registry: true
      - name: Create the release
        run: |
          make --silent release-notes >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Muster ${GITHUB_REF_NAME#v}" --notes-file notes.md "dist/${GITHUB_REF_NAME#v}"/*
