#!/bin/sh
# Regenerates rollcallv1 from the repository's .proto files. It needs only Go and npm.
set -eu
cd "$(dirname "$0")"
root=$(cd ../.. && pwd)
tools=$(mktemp -d)
trap 'rm -rf "$tools"' EXIT

buf="$root/.ci/api/node_modules/.bin/buf"
[ -x "$buf" ] || npm ci --silent --prefix "$root/.ci/api"
go build -o "$tools" google.golang.org/protobuf/cmd/protoc-gen-go
GOBIN="$tools" go install google.golang.org/grpc/cmd/protoc-gen-go-grpc@v1.6.2

module=$(go list -m)
options="module=$module"
for file in "$root"/proto/rollcall/v1/*.proto; do
  options="$options,Mrollcall/v1/${file##*/}=$module/rollcallv1"
done
plugin() { printf '{"local":"%s/protoc-gen-%s","out":".","opt":"%s"}' "$tools" "$1" "$options"; }
rm -f rollcallv1/*.pb.go
"$buf" generate "$root" --path "$root/proto/rollcall/v1" \
  --template "{\"version\":\"v2\",\"plugins\":[$(plugin go),$(plugin go-grpc)]}"
