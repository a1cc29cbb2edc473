# Runs the randomized tests with fresh seeds every night. This workflow has not run on GitHub yet.
name: Explore
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  explore:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The upgrade tests build the latest release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: npm run test:explore -- --minutes 60
      # The run has appended its failures to these files.
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fixed-cases
          path: |
            test/regression-seeds.txt
            test/fuzz/corpus.txt
