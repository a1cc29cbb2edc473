package main

import (
	"context"
	"errors"
	"fmt"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

var scopes = map[string]rollcall.Scope{"node": rollcall.ScopeNode, "children": rollcall.ScopeChildren, "subtree": rollcall.ScopeSubtree}

func describeNode(n rollcall.Node) object {
	return object{"path": n.Path, "data": string(n.Data), "version": n.Version}
}

func (p *program) runValues(ctx context.Context, r *request, value any) (object, error) {
	switch data := []byte(r.Data); r.Op {
	case "get":
		node, err := p.client.Get(ctx, r.Path)
		if errors.Is(err, rollcall.ErrNoNode) {
			return object{"node": nil}, nil
		}
		return object{"node": describeNode(node)}, err
	case "put":
		if r.Version != nil {
			node, err := p.client.CompareAndSet(ctx, r.Path, data, *r.Version)
			return object{"version": node.Version}, err
		}
		node, err := p.client.Put(ctx, r.Path, data)
		return object{"version": node.Version}, err
	case "create":
		node, err := p.client.Create(ctx, r.Path, data, &rollcall.CreateOptions{Sequential: r.Sequential})
		return object{"path": node.Path}, err
	case "delete":
		return nil, p.client.Delete(ctx, r.Path, &rollcall.DeleteOptions{Version: r.Version, Recursive: r.Recursive})
	case "list":
		nodes := []object{}
		for node, err := range p.client.List(ctx, r.Path) {
			if err != nil {
				return nil, err
			}
			nodes = append(nodes, describeNode(node))
		}
		return object{"nodes": nodes}, nil
	case "watch":
		p.startWatch(r, func(ctx context.Context) { p.watch(ctx, r) })
		return nil, nil
	case "value":
		opened, err := p.client.Value(ctx, r.Path)
		if err == nil {
			p.handles.Store(r.ID, handle{opened, opened.Close})
		}
		return nil, err
	case "readValue":
		result := object{"data": nil, "stale": value.(*rollcall.Value).Stale()}
		if data, exists := value.(*rollcall.Value).Get(); exists {
			result["data"] = string(data)
		}
		return result, nil
	}
	return nil, fmt.Errorf("unknown op %q", r.Op)
}

func (p *program) watch(ctx context.Context, r *request) {
	for event, err := range p.client.Watch(ctx, r.Path, scopes[r.Scope]) {
		switch {
		case err != nil:
		case event.Type == rollcall.EventSnapshot:
			p.emit(r, event.Type, object{"nodes": mapSlice(event.Nodes, describeNode)})
		case event.Node.Path != "":
			p.emit(r, event.Type, object{"node": describeNode(event.Node)})
		default:
			p.emit(r, event.Type, object{})
		}
	}
}
