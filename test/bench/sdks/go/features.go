// The Go calls of ../../workloads/feature-table.mjs. A read returns its entries or bytes.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"sync"

	"go.etcd.io/etcd/api/v3/mvccpb"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

var newInstance = instance{ID: "new", Address: "10.9.9.9", Port: 80}

func createValue(size int) []byte { return bytes.Repeat([]byte("x"), 100*size) }

func (s *rollcallSystem) runFeature(name string, size int) (count int) {
	client := s.client
	switch name {
	case "register":
		s.register("web", newInstance)()
	case "report_check":
		s.reportCheck()
	case "list_instances":
		for event, err := range client.WatchInstances(ctx, "web", nil) {
			return len(must(event, err).Instances)
		}
	case "write_value":
		must(client.Put(ctx, "/value", createValue(size)))
	case "read_value":
		return len(must(client.Get(ctx, "/value")).Data)
	case "list_values":
		for _, err := range client.List(ctx, "/config") {
			check(err)
			count++
		}
	case "watch_values":
		for event, err := range client.Watch(ctx, "/config", rollcall.ScopeChildren) {
			return len(must(event, err).Nodes)
		}
	case "create_value":
		must(client.Create(ctx, "/config/new", []byte("x"), nil))
		check(client.Delete(ctx, "/config/new", nil))
	case "create_ephemeral":
		check(must(client.CreateEphemeral(ctx, "/config/new", []byte("x"), nil)).Release())
	case "lock":
		check(must(client.Lock(ctx, "/locks/job", nil)).Release())
	case "acquire_permit":
		check(must(client.Acquire(ctx, "/semaphores/job", 2, nil)).Release())
	case "campaign":
		held := must(client.Campaign(ctx, "/elections/job", []byte("me"), nil))
		if leader := must(client.Leader(ctx, "/elections/job")); string(leader.Data) != "me" {
			log.Fatalf("the leader is %q", leader.Data)
		}
		check(held.Release())
	case "share_keys":
		return s.shareKeys(size)
	default:
		log.Fatalf("unknown feature %q", name)
	}
	return count
}

func (s *rollcallSystem) reportCheck() {
	if s.checked == nil {
		options := &rollcall.RegisterOptions{Address: "10.1.0.0", Port: 82}
		s.checked = must(s.client.Register(ctx, "checked-go", nil, options))
	}
	s.reports++
	status := []rollcall.CheckStatus{"passing", "warning"}[s.reports%2]
	check(s.checked.ReportCheck(ctx, "cache", status, ""))
}

func (s *rollcallSystem) shareKeys(size int) int {
	keys := make([]string, size)
	for i := range keys {
		keys[i] = fmt.Sprintf("key-%d", i)
	}
	var started sync.WaitGroup
	started.Add(size)
	work := func(ctx context.Context, _ rollcall.OwnedKey) error {
		started.Done()
		<-ctx.Done()
		return nil
	}
	group := must(s.client.Share(ctx, "/groups/job", keys, work, nil))
	started.Wait()
	check(group.Close())
	return size
}

func (s *etcdSystem) runFeature(name string, size int) (count int) {
	client := s.client
	switch name {
	case "register":
		s.register("web", newInstance)()
	case "list_instances":
		for _, kv := range s.loadAndWatch("/services/web/") {
			check(json.Unmarshal(kv.Value, &instance{}))
			count++
		}
	case "write_value":
		must(client.Put(ctx, "/value", string(createValue(size))))
	case "read_value":
		return len(must(client.Get(ctx, "/value")).Kvs[0].Value)
	case "list_values":
		return len(must(client.Get(ctx, "/config/", etcd.WithPrefix())).Kvs)
	case "watch_values":
		return len(s.loadAndWatch("/config/"))
	case "create_value":
		must(client.Put(ctx, "/config/new", "x"))
		must(client.Delete(ctx, "/config/new"))
	case "create_ephemeral":
		lease := must(client.Grant(ctx, 10)).ID
		must(client.Put(ctx, "/config/new", "x", etcd.WithLease(lease)))
		must(client.Revoke(ctx, lease))
	case "lock":
		if s.session == nil {
			s.session = must(concurrency.NewSession(client))
		}
		mutex := concurrency.NewMutex(s.session, "/locks/job")
		check(mutex.Lock(ctx))
		check(mutex.Unlock(ctx))
	default:
		log.Fatalf("unknown feature %q", name)
	}
	return count
}

// loadAndWatch returns the keys with a prefix, once a watch of their changes has started.
func (s *etcdSystem) loadAndWatch(prefix string) []*mvccpb.KeyValue {
	snapshot := must(s.client.Get(ctx, prefix, etcd.WithPrefix()))
	watchCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	from := etcd.WithRev(snapshot.Header.Revision + 1)
	created := <-s.client.Watch(watchCtx, prefix, etcd.WithPrefix(), from, etcd.WithCreatedNotify())
	check(created.Err())
	return snapshot.Kvs
}
