// An HTTP server that knows nothing of Rollcall. Usage: server PORT
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
)

func main() {
	handler := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "go:", os.Args[1]) }
	log.Fatal(http.ListenAndServe(":"+os.Args[1], http.HandlerFunc(handler)))
}
