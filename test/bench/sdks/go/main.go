// The Go program of the SDK benchmark. ../programs.mjs describes its steps.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

var ctx = context.Background()

type instance struct {
	ID      string            `json:"id"`
	Address string            `json:"address"`
	Port    int               `json:"port"`
	URL     string            `json:"url"`
	State   string            `json:"state"`
	Weight  int               `json:"weight"`
	Tags    map[string]string `json:"tags"`
}

// A system is a client of Rollcall or of etcd.
type system interface {
	watch(service string, onChange func(kind, id string))
	discover(service string)
	listInstances() []instance
	register(service string, i instance) (deregister func())
	runFeature(name string, size int) (count int)
}

type request struct {
	Step, Service, URL, Variant, Side, Name string
	Count, Size                             int
	Instance                                instance
}

type arrival struct {
	AtMs float64 `json:"atMs"`
	Type string  `json:"type"`
	ID   string  `json:"id"`
}

type target struct {
	client *http.Client
	url    string
}

type program struct {
	system   system
	arrivals chan arrival
	closers  []func()
	targets  map[string]target
}

func main() {
	connect := map[string]func(string) system{"rollcall": connectRollcall, "etcd": connectEtcd}
	p := &program{system: connect[os.Args[1]](os.Args[2]), arrivals: make(chan arrival, 1000)}
	requests, responses := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for requests.More() {
		var r request
		check(requests.Decode(&r))
		check(responses.Encode(p.run(r)))
	}
}

func (p *program) run(r request) any {
	switch r.Step {
	case "watch":
		p.system.watch(r.Service, func(kind, id string) {
			p.arrivals <- arrival{readClockMs(unix.CLOCK_MONOTONIC), kind, id}
		})
	case "take_arrivals":
		arrivals := make([]arrival, r.Count)
		for i := range arrivals {
			arrivals[i] = <-p.arrivals
		}
		return arrivals
	case "discover":
		p.system.discover(r.Service)
	case "list_instances":
		lines := []string{}
		for _, i := range p.system.listInstances() {
			lines = append(lines, fmt.Sprintf("%s %s %s", i.ID, i.URL, i.Tags["version"]))
		}
		return lines
	case "read_cpu":
		return readClockMs(unix.CLOCK_PROCESS_CPUTIME_ID)
	case "register":
		startMs := readClockMs(unix.CLOCK_MONOTONIC)
		p.closers = append(p.closers, p.system.register(r.Service, r.Instance))
		return startMs
	case "deregister_all":
		var group sync.WaitGroup
		for _, deregister := range p.closers {
			group.Go(deregister)
		}
		group.Wait()
		p.closers = nil
	case "run_feature":
		startMs := readClockMs(unix.CLOCK_MONOTONIC)
		count := p.system.runFeature(r.Name, r.Size)
		return map[string]any{"elapsedMs": readClockMs(unix.CLOCK_MONOTONIC) - startMs, "count": count}
	case "prepare_calls":
		balanced := p.system.(*rollcallSystem).createTransport(r.Service)
		p.targets = map[string]target{
			"plain":    {&http.Client{Transport: &http.Transport{}}, r.URL},
			"balanced": {&http.Client{Transport: balanced}, "http://" + r.Service + "/"},
		}
	case "call":
		return p.targets[r.Side].call(r.Variant, r.Count)
	default:
		log.Fatalf("unknown step %q", r.Step)
	}
	return nil
}

func (t target) call(method string, count int) any {
	responses := map[string]int{}
	startMs, startCPUMs := readClockMs(unix.CLOCK_MONOTONIC), readClockMs(unix.CLOCK_PROCESS_CPUTIME_ID)
	for range count {
		var body io.Reader
		if method == http.MethodPost {
			body = strings.NewReader("x")
		}
		response := must(t.client.Do(must(http.NewRequest(method, t.url, body))))
		responses[response.Status[:4]+string(must(io.ReadAll(response.Body)))]++
		check(response.Body.Close())
	}
	return map[string]any{
		"cpuMs":     readClockMs(unix.CLOCK_PROCESS_CPUTIME_ID) - startCPUMs,
		"elapsedMs": readClockMs(unix.CLOCK_MONOTONIC) - startMs,
		"responses": responses,
	}
}

func readClockMs(clock int32) float64 {
	var time unix.Timespec
	check(unix.ClockGettime(clock, &time))
	return float64(time.Nano()) / 1e6
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
