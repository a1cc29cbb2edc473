package main

import (
	"encoding/json"
	"sync"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// An etcdSystem keeps each instance as JSON under /services/SERVICE/ID.
type etcdSystem struct {
	client *etcd.Client
	// session is the lease of all locks.
	session *concurrency.Session

	mu        sync.Mutex
	instances map[string]*instance
}

func connectEtcd(endpoint string) system {
	client := must(etcd.New(etcd.Config{Endpoints: []string{endpoint}}))
	return &etcdSystem{client: client, instances: map[string]*instance{}}
}

func (s *etcdSystem) watch(service string, onChange func(kind, id string)) {
	prefix := "/services/" + service + "/"
	snapshot := must(s.client.Get(ctx, prefix, etcd.WithPrefix()))
	for _, kv := range snapshot.Kvs {
		s.put(kv.Key, kv.Value)
	}
	responses := s.client.Watch(ctx, prefix, etcd.WithPrefix(), etcd.WithRev(snapshot.Header.Revision+1))
	go func() {
		for response := range responses {
			check(response.Err())
			for _, event := range response.Events {
				if event.Type == etcd.EventTypeDelete {
					onChange("leave", s.remove(event.Kv.Key).ID)
				} else {
					onChange("join", s.put(event.Kv.Key, event.Kv.Value).ID)
				}
			}
		}
	}()
}

func (s *etcdSystem) put(key, value []byte) *instance {
	i := &instance{}
	check(json.Unmarshal(value, i))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.instances[string(key)] = i
	return i
}

func (s *etcdSystem) remove(key []byte) *instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.instances[string(key)]
	delete(s.instances, string(key))
	return i
}

func (s *etcdSystem) discover(service string) { s.watch(service, func(_, _ string) {}) }

func (s *etcdSystem) listInstances() (list []instance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.instances {
		list = append(list, *i)
	}
	return list
}

func (s *etcdSystem) register(service string, i instance) func() {
	lease := must(s.client.Grant(ctx, 10)).ID
	must(s.client.Put(ctx, "/services/"+service+"/"+i.ID, string(must(json.Marshal(i))), etcd.WithLease(lease)))
	return func() { must(s.client.Revoke(ctx, lease)) }
}
