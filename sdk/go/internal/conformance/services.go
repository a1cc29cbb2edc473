package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	health "google.golang.org/grpc/health/grpc_health_v1"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

type registration struct {
	*rollcall.Registration
	isPassing atomic.Bool
}

func describeInstance(i rollcall.Instance) object {
	tags := i.Tags
	if tags == nil {
		tags = map[string]string{}
	}
	return object{"id": i.ID, "address": i.Address, "port": i.Port, "url": i.URL, "state": i.State, "weight": i.Weight, "tags": tags}
}

func (p *program) runRegistration(ctx context.Context, r *request, value any) (object, error) {
	switch reg, _ := value.(*registration); r.Op {
	case "setProbe":
		reg.isPassing.Store(r.Passing)
		return nil, nil
	case "setReady":
		return nil, reg.SetReady(ctx)
	case "reportCheck":
		return nil, reg.ReportCheck(ctx, r.CheckID, rollcall.CheckStatus(r.Status), r.Output)
	}
	return p.register(ctx, r)
}

func (p *program) register(ctx context.Context, r *request) (_ object, err error) {
	reg := &registration{}
	options := &rollcall.RegisterOptions{
		ID: r.InstanceID, Port: r.Port, Tags: r.Tags, Weight: r.Weight, Protocol: r.Protocol,
		BasePath: r.BasePath, Ports: r.Ports, Starting: r.Starting,
	}
	for _, check := range r.Checks {
		options.Checks = append(options.Checks, rollcall.Check{ID: check.ID, Status: rollcall.CheckStatus(check.Status)})
	}
	if r.Probe != nil {
		reg.isPassing.Store(*r.Probe)
		options.Checks = append(options.Checks, rollcall.Check{ID: "probe", Interval: 100 * time.Millisecond, Probe: func(context.Context) error {
			if !reg.isPassing.Load() {
				return errors.New("the flag is false")
			}
			return nil
		}})
	}
	var listener net.Listener
	if r.Port == 0 {
		if listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			return nil, err
		}
	}
	// The request's timeout limits only the wait, not the registration.
	lifetime, cancel := context.WithCancelCause(context.Background())
	defer context.AfterFunc(ctx, func() { cancel(ctx.Err()) })()
	if reg.Registration, err = p.client.Register(lifetime, r.Service, listener, options); err != nil {
		if listener != nil {
			listener.Close()
		}
		return nil, err
	}
	serve := sync.OnceValue(func() error {
		if listener == nil {
			return nil
		}
		return reg.Serve(&http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})})
	})
	p.tasks.Go(func() { _ = serve() })
	p.tasks.Go(func() {
		if <-reg.Ended(); reg.Err() != nil {
			p.emit(r, "ended", object{"code": describeError(reg.Err())["code"]})
		}
	})
	p.handles.Store(r.ID, handle{reg, func() error { return cmp.Or(reg.Close(), serve()) }})
	return describeInstance(reg.Instance()), nil
}

type view struct {
	*rollcall.View
	service string
}

func (p *program) runDiscovery(ctx context.Context, r *request, value any) (object, error) {
	switch v, _ := value.(view); r.Op {
	case "discover":
		opened, err := p.client.Discover(ctx, r.Service, &rollcall.Filter{Tags: r.Tags})
		if err == nil {
			p.handles.Store(r.ID, handle{view{opened, r.Service}, opened.Close})
		}
		return nil, err
	case "instances":
		return object{"instances": mapSlice(v.Instances(), describeInstance), "stale": v.Stale()}, nil
	case "call":
		return call(ctx, r, v)
	case "grpcCall":
		return p.callGRPC(ctx, r)
	}
	p.startWatch(r, func(ctx context.Context) {
		for event, err := range p.client.WatchInstances(ctx, r.Service, nil) {
			switch {
			case err != nil:
			case event.Type == rollcall.EventSnapshot:
				p.emit(r, event.Type, object{"instances": mapSlice(event.Instances, describeInstance)})
			case event.Instance.ID != "":
				p.emit(r, event.Type, object{"instance": describeInstance(event.Instance)})
			default:
				p.emit(r, event.Type, object{})
			}
		}
	})
	return nil, nil
}

func call(ctx context.Context, r *request, v view) (object, error) {
	options := &rollcall.TransportOptions{Port: r.PortName}
	if r.CA != "" {
		ca, err := os.ReadFile(r.CA)
		if err != nil {
			return nil, err
		}
		options.Base = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: x509.NewCertPool()}}
		options.Base.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	var contexts []context.Context
	for _, key := range r.Keys {
		contexts = append(contexts, rollcall.WithKey(ctx, key))
	}
	if r.Key != nil {
		ctx = rollcall.WithKey(ctx, *r.Key)
	}
	for i := 0; r.Keys == nil && i < *cmp.Or(r.Count, new(1)); i++ {
		contexts = append(contexts, ctx)
	}
	client := &http.Client{Transport: v.Transport(options)}
	return object{"responses": mapSlice(contexts, func(ctx context.Context) object {
		var body io.Reader
		if r.Method == http.MethodPost || r.Method == http.MethodPut {
			body = strings.NewReader("x")
		}
		request, _ := http.NewRequestWithContext(ctx, r.Method, "http://"+v.service+cmp.Or(r.Path, "/"), body)
		response, err := client.Do(request)
		var text []byte
		if err == nil {
			text, err = io.ReadAll(response.Body)
			response.Body.Close()
		}
		if err != nil {
			return object{"error": describeError(err)["code"]}
		}
		return object{"status": response.StatusCode, "body": string(text)}
	})}, nil
}

func (p *program) callGRPC(ctx context.Context, r *request) (object, error) {
	conn, err := grpc.NewClient("rollcall:///"+r.Service, p.client.Resolver(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	failures := 0
	for range *cmp.Or(r.Count, new(1)) {
		if _, err := health.NewHealthClient(conn).Check(ctx, &health.HealthCheckRequest{}); err != nil {
			failures++
		}
	}
	return object{"failures": failures}, nil
}
