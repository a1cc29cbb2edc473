#!/bin/sh
# Runs the linters and the tests. The tests need the built command, which `npm run build` writes.
set -eu
cd "$(dirname "$0")"
export ROLLCALL_BIN="${ROLLCALL_BIN:-$(cd ../.. && pwd)/dist/command/main.js}"

unformatted=$(gofmt -l .)
[ -z "$unformatted" ] || { echo "run gofmt -w on: $unformatted" >&2; exit 1; }
go vet ./...
go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./...
go test -race ./...
