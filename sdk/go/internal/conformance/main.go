// Command conformance lets the suite in test/compat/sdks drive the SDK. Each line of its input is a
// request, and each line of its output a response or an event.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"sync"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

type object = map[string]any

type request struct {
	ID, Handle                                  int
	Op, Service, InstanceID, Protocol, BasePath string
	CheckID, Status, Output, Method, Path, Data string
	PortName, CA, Scope, Kind, Value            string
	Port, Limit                                 int
	Count, Weight                               *int
	Version                                     *uint32
	TimeoutMs                                   *float64
	Key                                         *string
	Probe                                       *bool
	Starting, Passing, Sequential, Recursive    bool
	Keys                                        []string
	Tags                                        map[string]string
	Ports                                       map[string]uint32
	Checks                                      []struct{ ID, Status string }
}

// A handle is something that a request has opened.
type handle struct {
	value any
	close func() error
}

type program struct {
	client *rollcall.Client
	// handles has the handle of each request that has opened one.
	handles sync.Map
	output  sync.Mutex
	tasks   sync.WaitGroup
}

func main() {
	client, err := rollcall.Connect(nil)
	if err != nil {
		log.Fatal(err)
	}
	p := &program{client: client}
	p.print(object{"event": "started"})
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 64<<20)
	for lines.Scan() {
		var r request
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			log.Fatal(err)
		}
		p.tasks.Go(func() { p.respond(&r) })
	}
	client.Close()
	p.tasks.Wait()
}

func (p *program) respond(r *request) {
	ctx := context.Background()
	if r.TimeoutMs != nil && *r.TimeoutMs > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(*r.TimeoutMs*float64(time.Millisecond)))
		defer cancel()
	}
	result, err := p.run(ctx, r)
	if err != nil {
		p.print(object{"id": r.ID, "error": describeError(err)})
	} else if result == nil {
		p.print(object{"id": r.ID, "result": object{}})
	} else {
		p.print(object{"id": r.ID, "result": result})
	}
}

func (p *program) run(ctx context.Context, r *request) (object, error) {
	stored, _ := p.handles.Load(r.Handle)
	h, _ := stored.(handle)
	switch r.Op {
	case "close":
		return nil, h.close()
	case "register", "setProbe", "setReady", "reportCheck":
		return p.runRegistration(ctx, r, h.value)
	case "discover", "instances", "call", "grpcCall", "watchInstances":
		return p.runDiscovery(ctx, r, h.value)
	case "ephemeral", "hold", "leader", "share", "setKeys":
		return p.runCoordination(ctx, r, h.value)
	}
	return p.runValues(ctx, r, h.value)
}

func (p *program) print(line object) {
	p.output.Lock()
	defer p.output.Unlock()
	_ = json.NewEncoder(os.Stdout).Encode(line)
}

func (p *program) emit(r *request, event any, fields object) {
	fields["handle"], fields["event"] = r.ID, event
	p.print(fields)
}

func describeError(err error) object {
	e, ok := errors.AsType[*rollcall.Error](err)
	if !ok {
		e = &rollcall.Error{Code: "OTHER"}
	}
	outcome := "not-applied"
	if e.OutcomeUnknown {
		outcome = "unknown"
	}
	return object{"code": e.Code, "reason": e.Reason, "outcome": outcome, "message": err.Error()}
}

func now() float64 { return float64(time.Now().UnixMicro()) / 1000 }

func mapSlice[T any](items []T, describe func(T) object) []object {
	objects := []object{}
	for _, item := range items {
		objects = append(objects, describe(item))
	}
	return objects
}

// startWatch runs a loop until its handle is closed.
func (p *program) startWatch(r *request, loop func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	p.handles.Store(r.ID, handle{close: func() error { cancel(); <-done; return nil }})
	p.tasks.Go(func() { defer close(done); loop(ctx) })
}
