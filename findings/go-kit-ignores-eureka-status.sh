#!/usr/bin/env bash
# Eureka lists every registered instance with its status, and a client must call only those that are
# UP. go-kit's Eureka instancer returns all of them, so its load balancers call servers that are
# starting, failing or out of service. The library beneath it, fargo, has a filter for this. Needs Go.
#
# seen: on 2027-01-04 with go-kit 0.13.0, fargo 1.4.0 and Go 1.26.8:
#   go-kit: UP DOWN STARTING OUT_OF_SERVICE
#   fargo with ThatAreUp: UP
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cd "$folder"

cat >main.go <<'GO'
package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/go-kit/kit/sd"
	"github.com/go-kit/kit/sd/eureka"
	"github.com/go-kit/log"
	"github.com/hudl/fargo"
)

var statuses = []string{"UP", "DOWN", "STARTING", "OUT_OF_SERVICE"}

// The last digit of an instance's port is the index of its status.
func serveApplication(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/xml")
	fmt.Fprint(w, "<application><name>WEB</name>")
	for i, status := range statuses {
		fmt.Fprintf(w, `<instance><instanceId>web-%d</instanceId><app>WEB</app><hostName>h</hostName>
			<ipAddr>10.0.0.1</ipAddr><status>%s</status><port enabled="true">800%d</port>
			<dataCenterInfo><name>MyOwn</name></dataCenterInfo></instance>`, i, status, i)
	}
	fmt.Fprint(w, "</application>")
}

func main() {
	server := httptest.NewServer(http.HandlerFunc(serveApplication))
	connection := fargo.NewConn(server.URL)
	connection.PollInterval = 1 << 40

	events := make(chan sd.Event, 1)
	eureka.NewInstancer(&connection, "WEB", log.NewNopLogger()).Register(events)
	var listed []string
	for _, address := range (<-events).Instances {
		listed = append(listed, statuses[address[len(address)-1]-'0'])
	}
	fmt.Println("go-kit:", strings.Join(listed, " "))

	source, err := connection.NewInstanceSetSourceForApp("WEB", true, fargo.ThatAreUp)
	if err != nil {
		panic(err)
	}
	listed = nil
	for _, instance := range source.Latest() {
		listed = append(listed, string(instance.Status))
	}
	fmt.Println("fargo with ThatAreUp:", strings.Join(listed, " "))
}
GO
{
  go mod init finding
  go get github.com/go-kit/kit/sd/eureka@v0.13.0 github.com/go-kit/log@v0.2.0 github.com/hudl/fargo@v1.4.0
  go get golang.org/x/net@v0.38.0
  go build -o finding .
} >build.log 2>&1 || { cat build.log >&2; exit 1; }

seen=$(./finding 2>/dev/null)
expected='go-kit: UP DOWN STARTING OUT_OF_SERVICE
fargo with ThatAreUp: UP'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "this has changed; it was:"; echo "$expected"; exit 1; } >&2
