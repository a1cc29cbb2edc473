package rollcall

import (
	"context"
	"iter"
	"path"
	"strings"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// A Node is a record in the tree of values.
type Node struct {
	Path string
	Data []byte
	// Version counts the changes of Data, for compare-and-set.
	Version                        uint32
	CreateRevision, ModifyRevision uint64
	Ephemeral                      bool
}

func newNode(path string, data []byte, stat *pb.Stat) Node {
	return Node{path, data, stat.GetVersion(), stat.GetCreateRevision(), stat.GetModifyRevision(), stat.GetOwner() != 0}
}

func fromNodeMessage(n *pb.Node) Node { return newNode(n.GetPath(), n.GetData(), n.GetStat()) }

// Get reads a node, or fails with [ErrNoNode]. Like all reads, it is linearizable. Like all calls,
// it has 5 s unless ctx has a deadline.
func (c *Client) Get(ctx context.Context, path string) (Node, error) {
	var response pb.GetResponse
	err := c.call(ctx, read, pb.Tree_Get_FullMethodName, &pb.GetRequest{Path: path}, &response)
	if err == nil && response.Node == nil {
		err = newError(ErrNoNode, "there is no node %s", path)
	}
	return fromNodeMessage(response.Node), asError(err)
}

// Put creates or replaces a node, and creates its missing parents.
func (c *Client) Put(ctx context.Context, path string, data []byte) (Node, error) {
	node, err := c.set(ctx, &pb.SetRequest{Path: path, Data: data, CreateAs: pb.NodeKind_NODE_KIND_PERSISTENT})
	if err != nil && err.Code == ErrNoNode { // Cluster versions before 15 ignore CreateAs.
		if node, err = c.create(ctx, path, data, false); err != nil && err.Code == ErrNodeExists {
			return c.Put(ctx, path, data)
		}
	}
	return node, asError(err)
}

// CompareAndSet replaces the data of a node if it has this version, or fails with [ErrBadVersion].
func (c *Client) CompareAndSet(ctx context.Context, path string, data []byte, version uint32) (Node, error) {
	node, err := c.set(ctx, &pb.SetRequest{Path: path, Data: data, VersionSet: &pb.SetRequest_Version{Version: version}})
	return node, asError(err)
}

func (c *Client) set(ctx context.Context, request *pb.SetRequest) (Node, *Error) {
	var response pb.SetResponse
	if err := c.call(ctx, write, pb.Tree_Set_FullMethodName, request, &response); err != nil {
		return Node{}, err
	}
	return newNode(request.Path, request.Data, response.Stat), nil
}

// CreateOptions configure [Client.Create] and [Client.CreateEphemeral].
type CreateOptions struct {
	// Sequential appends a number to the name that is higher than those of its earlier siblings.
	Sequential bool
}

// Create creates a node and its missing parents, or fails with [ErrNodeExists].
func (c *Client) Create(ctx context.Context, path string, data []byte, options *CreateOptions) (Node, error) {
	node, err := c.create(ctx, path, data, orZero(options).Sequential)
	return node, asError(err)
}

func (c *Client) create(ctx context.Context, name string, data []byte, isSequential bool) (Node, *Error) {
	request, response := &pb.CreateRequest{Path: name, Data: data, Sequential: isSequential}, &pb.CreateResponse{}
	for {
		err := c.call(ctx, write, pb.Tree_Create_FullMethodName, request, response)
		if err == nil {
			return newNode(response.Path, data, response.Stat), nil
		}
		if err.Code != "NO_PARENT" || strings.Count(name, "/") < 2 {
			return Node{}, err
		}
		if _, err := c.create(ctx, path.Dir(name), nil, false); err != nil && err.Code != ErrNodeExists {
			return Node{}, err
		}
	}
}

// DeleteOptions configure [Client.Delete].
type DeleteOptions struct {
	// Version makes the call fail with [ErrBadVersion] unless the node has it.
	Version *uint32
	// Recursive deletes the whole subtree atomically.
	Recursive bool
}

// Delete deletes a node, or fails with [ErrNoNode] or [ErrNotEmpty].
func (c *Client) Delete(ctx context.Context, path string, options *DeleteOptions) error {
	request := &pb.DeleteRequest{Path: path, Recursive: orZero(options).Recursive}
	if version := orZero(options).Version; version != nil {
		request.VersionSet = &pb.DeleteRequest_Version{Version: *version}
	}
	return asError(c.call(ctx, write, pb.Tree_Delete_FullMethodName, request, &pb.DeleteResponse{}))
}

// List yields the children of a node by name. It reads them in pages, each at its own revision. An
// error is the last value.
func (c *Client) List(ctx context.Context, path string) iter.Seq2[Node, error] {
	return iterate(ctx, func(ctx context.Context, emit func(Node)) *Error {
		for request := (&pb.ListRequest{Path: path, WithData: true}); ; {
			var response pb.ListResponse
			err := c.call(ctx, read, pb.Tree_List_FullMethodName, request, &response)
			for _, node := range response.Nodes {
				emit(fromNodeMessage(node))
			}
			if request.After = response.NextAfter; err != nil || request.After == "" {
				return err
			}
		}
	})
}
