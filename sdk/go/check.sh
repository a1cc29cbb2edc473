#!/bin/sh
# Runs the linters and the tests. The tests need the built command, which `npm run build` writes.
set -eu
cd "$(dirname "$0")"
export ROLLCALL_BIN="${ROLLCALL_BIN:-$(cd ../.. && pwd)/dist/command/main.js}"

unformatted=$(gofmt -l .)
[ -z "$unformatted" ] || { echo "run gofmt -w on: $unformatted" >&2; exit 1; }
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT
GOBIN="$tools" go install honnef.co/go/tools/cmd/staticcheck@v0.8.2

# With -race everywhere, the dependencies are compiled only once.
go vet -race ./...
GOFLAGS="$(go env GOFLAGS) -race" "$tools/staticcheck" ./...
go test -race ./...
