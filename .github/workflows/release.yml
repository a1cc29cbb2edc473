# Builds the release artifacts of a tag, and publishes nothing. The container image is omitted,
# because it needs root and micromamba. This workflow has not run on GitHub yet.
name: Release
on:
  push:
    tags: ['v*']
  workflow_dispatch:
permissions:
  contents: read
jobs:
  artifacts:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: npm run release
      - uses: actions/upload-artifact@v7
        with:
          name: release-${{ runner.arch }}
          path: release/
          if-no-files-found: error
