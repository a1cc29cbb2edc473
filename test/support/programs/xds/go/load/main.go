// Command load calls services through xDS at a constant rate. Its arguments are triples of a service,
// its calls per second and their timeout. Its input and output are those of ../../../rollouts/callers.mjs.
// With -running-time before them, a timeout excludes the time for which this process gets no CPU.
package main

import (
	"bufio"
	"context"
	"flag"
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

const timeoutSteps = 20

var countsRunningTime = flag.Bool("running-time", false, "exclude pauses of this process from timeouts")

func startTimeout(timeout time.Duration) (context.Context, context.CancelFunc) {
	if !*countsRunningTime {
		return context.WithTimeout(context.Background(), timeout)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for step := 0; step < timeoutSteps && ctx.Err() == nil; step++ {
			time.Sleep(timeout / timeoutSteps)
		}
	}()
	return ctx, cancel
}

func call(service string, conn *grpc.ClientConn, timeout time.Duration) {
	ctx, cancel := startTimeout(timeout)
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
	flag.Parse()
	args := flag.Args()
	tickers := map[string]*time.Ticker{}
	for i := 0; i < len(args); i += 3 {
		service := args[i]
		rate, err := strconv.Atoi(args[i+1])
		if err != nil {
			log.Fatal(err)
		}
		timeout, err := time.ParseDuration(args[i+2])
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
