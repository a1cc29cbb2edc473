package main

import (
	"context"
	"errors"
	"sync"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

type joinGroup = func() (*rollcall.Group, error)

func (p *program) runCoordination(ctx context.Context, r *request, value any) (object, error) {
	switch r.Op {
	case "leader":
		node, err := p.client.Leader(ctx, r.Path)
		if errors.Is(err, rollcall.ErrNoNode) {
			return object{"value": nil}, nil
		}
		return object{"value": string(node.Data)}, err
	case "share":
		p.share(r)
		return nil, nil
	case "setKeys":
		group, err := value.(joinGroup)()
		if err != nil {
			return nil, err
		}
		return nil, group.SetKeys(r.Keys)
	}
	held, err := p.hold(ctx, r)
	if err != nil {
		return nil, err
	}
	result := object{"path": held.Path}
	if r.Op == "hold" {
		result = object{"fencingToken": held.FencingToken, "at": now()}
	}
	p.handles.Store(r.ID, handle{held, held.Release})
	p.tasks.Go(func() {
		<-held.Context().Done()
		if !errors.Is(context.Cause(held.Context()), rollcall.ErrAborted) {
			p.emit(r, "lost", object{"at": now()})
		}
		_ = held.Release()
	})
	return result, nil
}

func (p *program) hold(ctx context.Context, r *request) (*rollcall.Held, error) {
	options := &rollcall.LockOptions{Try: r.TimeoutMs != nil && *r.TimeoutMs == 0}
	switch r.Kind {
	case "lock":
		return p.client.Lock(ctx, r.Path, options)
	case "semaphore":
		return p.client.Acquire(ctx, r.Path, r.Limit, options)
	case "election":
		return p.client.Campaign(ctx, r.Path, []byte(r.Value), options)
	}
	return p.client.CreateEphemeral(ctx, r.Path, []byte(r.Data), &rollcall.CreateOptions{Sequential: r.Sequential})
}

func (p *program) share(r *request) {
	ctx, cancel := context.WithCancel(context.Background())
	work := func(ctx context.Context, key rollcall.OwnedKey) error {
		p.emit(r, "start", object{"key": key.Key, "fencingToken": key.FencingToken, "at": now()})
		<-ctx.Done()
		time.Sleep(20 * time.Millisecond)
		p.emit(r, "stop", object{"key": key.Key, "fencingToken": key.FencingToken, "at": now()})
		return nil
	}
	join := sync.OnceValues(func() (*rollcall.Group, error) { return p.client.Share(ctx, r.Path, r.Keys, work, nil) })
	p.tasks.Go(func() { _, _ = join() })
	p.handles.Store(r.ID, handle{join, func() error {
		cancel()
		if group, err := join(); err == nil {
			return group.Wait()
		}
		return nil
	}})
}
