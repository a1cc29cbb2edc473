// The Go service of the rolling deploy. rolling-deploy.test.ts describes what it does.
package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

var services = map[string]*http.Client{}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client := must(rollcall.Connect(nil))
	defer client.Close()
	for _, name := range []string{"gateway", "orders"} {
		services[name] = &http.Client{Transport: must(client.Discover(ctx, name, nil)).Transport(nil)}
	}
	http.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if err := handle(w, r); err != nil {
			http.Error(w, "stock: "+err.Error(), http.StatusBadGateway)
		}
	})
	listener := must(net.Listen("tcp", "127.0.0.1:"+os.Getenv("PORT")))
	if err := must(client.Register(ctx, "stock", listener, nil)).Serve(&http.Server{}); err != nil {
		log.Fatal(err)
	}
}

func handle(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	id := query.Get("id")
	fmt.Println(r.Method, id, query.Get("caller"))
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	time.Sleep(40 * time.Millisecond)
	next, rest, _ := strings.Cut(query.Get("route"), "-")
	if next == "" {
		_, err = fmt.Fprint(w, "stock ", cmp.Or(string(body), id))
		return err
	}
	url := fmt.Sprintf("http://%s/?id=%s&caller=stock&route=%s", next, id, rest)
	request := must(http.NewRequestWithContext(r.Context(), r.Method, url, bytes.NewReader(body)))
	response, err := services[next].Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	w.WriteHeader(response.StatusCode)
	fmt.Fprint(w, "stock ")
	_, err = io.Copy(w, response.Body)
	return err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
