// Command load calls services through xDS at a constant rate. Its arguments are triples of a service,
// its calls per second and their timeout. Its input and output are those of ../../../rollouts/callers.mjs.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	_ "google.golang.org/grpc/xds"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func call(service string, conn *grpc.ClientConn, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var version wrapperspb.StringValue
	if err := conn.Invoke(ctx, "/test.Backend/GetVersion", wrapperspb.String(""), &version); err != nil {
		version.Value = "failed"
	}
	fmt.Println(service, version.Value)
}

func callOnEachTick(service string, ticker *time.Ticker, timeout time.Duration) {
	conn, err := grpc.NewClient("xds:///"+service, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	for range ticker.C {
		go call(service, conn, timeout)
	}
}

func main() {
	tickers := map[string]*time.Ticker{}
	for i := 1; i < len(os.Args); i += 3 {
		service := os.Args[i]
		rate, err := strconv.Atoi(os.Args[i+1])
		if err != nil {
			log.Fatal(err)
		}
		timeout, err := time.ParseDuration(os.Args[i+2])
		if err != nil {
			log.Fatal(err)
		}
		tickers[service] = time.NewTicker(time.Second / time.Duration(rate))
		go callOnEachTick(service, tickers[service], timeout)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		tickers[input.Text()].Stop()
	}
}
