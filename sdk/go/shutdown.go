package rollcall

import (
	"cmp"
	"context"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

const (
	drainConfirmationTimeout = 3 * time.Second
	// unconfirmedDrainWait is the shortest wait that a cluster ever asks for.
	unconfirmedDrainWait = 250 * time.Millisecond
)

// drain marks the instance as DRAINING, waits until its callers know, and deregisters it.
func (r *Registration) drain() {
	ctx, cancel := context.WithTimeout(r.streams, drainConfirmationTimeout)
	defer cancel()
	var response pb.SetStateResponse
	err := r.invoke(ctx, pb.Catalog_SetState_FullMethodName, &response, r.buildSetState)
	if err != nil && r.streams.Err() == nil && err.Code != "REPLACED" {
		r.client.warn("the cluster has not confirmed a drain, so calls to this server may fail", err)
	}
	time.Sleep(max(milliseconds(response.DrainWaitMs), unconfirmedDrainWait))
	ctx, cancel = context.WithTimeout(r.streams, farewellTimeout)
	defer cancel()
	_ = r.invoke(ctx, pb.Catalog_CloseRegistration_FullMethodName, &pb.CloseRegistrationResponse{}, func() proto.Message {
		return &pb.CloseRegistrationRequest{Service: r.request.Service, Id: r.request.Id}
	})
}

// Done returns a channel that is closed when the instance has drained and is deregistered. The
// server may then stop.
func (r *Registration) Done() <-chan struct{} { return r.done }

// Close drains and deregisters the instance, and returns when the server may stop. That takes 250
// ms, or longer if some callers poll. It may be called again, and always returns nil.
func (r *Registration) Close() error {
	r.cancel()
	<-r.done
	return nil
}

// Serve runs an *http.Server or a *grpc.Server on the registered listener until the instance has
// drained, and then stops it gracefully. For any other server, it closes the listener.
//
// It returns nil after a complete shutdown, and [ErrTimeout] if it had to abort requests. If the
// server stops by itself, Serve closes the registration and returns the server's error.
func (r *Registration) Serve(server interface{ Serve(net.Listener) error }) error {
	if r.listener == nil {
		return newError(ErrInvalidArgument, "the registration has no listener to serve")
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(r.listener) }()
	select {
	case err := <-served:
		r.Close()
		return err
	case <-r.done:
	}
	timeout := cmp.Or(r.options.ShutdownTimeout, shutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	isComplete := true
	switch server := server.(type) {
	case httpServer:
		if isComplete = server.Shutdown(ctx) == nil || ctx.Err() == nil; !isComplete {
			server.Close()
		}
	case grpcServer:
		stopped := make(chan struct{})
		go func() { server.GracefulStop(); close(stopped) }()
		if isComplete = await(ctx, stopped); !isComplete {
			go server.Stop() // It can wait for handlers that ignore their context.
		}
	}
	r.listener.Close()
	if await(ctx, served); !isComplete {
		return newError(ErrTimeout, "requests were aborted after %v; raise ShutdownTimeout", timeout)
	}
	return nil
}

type httpServer interface {
	Shutdown(context.Context) error
	Close() error
}

type grpcServer interface {
	GracefulStop()
	Stop()
}
