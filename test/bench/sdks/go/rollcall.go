package main

import (
	"net/http"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

type rollcallSystem struct {
	client *rollcall.Client
	view   *rollcall.View

	// checked is the registration whose check the features report.
	checked *rollcall.Registration
	reports int
}

func connectRollcall(endpoint string) system {
	return &rollcallSystem{client: must(rollcall.Connect(&rollcall.Options{Endpoints: []string{endpoint}}))}
}

func (s *rollcallSystem) watch(service string, onChange func(kind, id string)) {
	loaded := make(chan struct{})
	go func() {
		instances := map[string]rollcall.Instance{}
		for event, err := range s.client.WatchInstances(ctx, service, nil) {
			check(err)
			switch event.Type {
			case rollcall.EventSnapshot:
				for _, i := range event.Instances {
					instances[i.ID] = i
				}
				close(loaded)
			case rollcall.EventLeave:
				delete(instances, event.Instance.ID)
				onChange("leave", event.Instance.ID)
			case rollcall.EventJoin, rollcall.EventChange:
				instances[event.Instance.ID] = event.Instance
				onChange(string(event.Type), event.Instance.ID)
			}
		}
	}()
	<-loaded
}

func (s *rollcallSystem) discover(service string) {
	s.view = must(s.client.Discover(ctx, service, nil))
}

func (s *rollcallSystem) listInstances() (list []instance) {
	for _, i := range s.view.Instances() {
		list = append(list, instance{ID: i.ID, URL: i.URL, Tags: i.Tags})
	}
	return list
}

func (s *rollcallSystem) register(service string, i instance) func() {
	options := &rollcall.RegisterOptions{ID: i.ID, Address: i.Address, Port: i.Port, Tags: i.Tags}
	registration := must(s.client.Register(ctx, service, nil, options))
	return func() { check(registration.Close()) }
}

func (s *rollcallSystem) createTransport(service string) http.RoundTripper {
	s.discover(service)
	return s.view.Transport(nil)
}
