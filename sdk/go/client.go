// Package rollcall is the Go SDK of Rollcall. It registers servers, discovers and balances
// services, reads and watches values, and holds locks and the keys of groups.
//
// The members make every decision about routing, health and ownership. This package holds streams
// to them, reconnects, and picks instances. All types are safe for concurrent use, and every
// pointer to options may be nil.
package rollcall

//go:generate ./generate.sh

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Options configure a client. A field that is empty is read from the variable that it names.
type Options struct {
	// Endpoints are HOST:PORT addresses of members, from which the client learns the others.
	// Default: ROLLCALL_ENDPOINTS, the cluster of `rollcall dev`, or 127.0.0.1:8655.
	Endpoints []string
	// Token is the access token (ROLLCALL_TOKEN).
	Token string
	// TokenFile contains the token, and may be replaced at any time (ROLLCALL_TOKEN_FILE).
	TokenFile string
	// CA, Cert and Key turn on TLS (ROLLCALL_CA, ROLLCALL_CERT, ROLLCALL_KEY). Each is PEM text, or
	// a file that is read for every new connection. The CA "default" selects the system's.
	CA, Cert, Key string
	// TLS also turns on TLS, and holds any other settings for it.
	TLS *tls.Config
	// Insecure allows sending the token to other machines without TLS (ROLLCALL_INSECURE=true).
	Insecure bool
	// Namespace defaults to ROLLCALL_NAMESPACE, and then to that of the token.
	Namespace string
	// IgnoreEnvironment reads none of the variables for the token, TLS and the namespace.
	IgnoreEnvironment bool
	// Logger receives the failures that no call returns, such as a revoked token. Default:
	// slog.Default().
	Logger *slog.Logger
}

// A Client is a connection to a cluster, which moves to another member when its own fails.
type Client struct {
	log      *slog.Logger
	label    string
	security *security
	members  *members
	reporter *reporter

	// closing ends when Close begins, and ctx when registrations and holders are done.
	closing, ctx      context.Context
	beginClose, close context.CancelCauseFunc
	// These count the goroutines that Close waits for, none of which runs the program's code.
	registrations, holders, background sync.WaitGroup
	closeOnce                          sync.Once

	mu       sync.Mutex
	warnedAt map[string]time.Time
}

// Connect creates a client, which connects in the background. It fails only for invalid options.
func Connect(options *Options) (*Client, error) {
	o := orZero(options)
	hostname, _ := os.Hostname()
	label := fmt.Sprintf("%s pid %d on %s", filepath.Base(os.Args[0]), os.Getpid(), hostname)
	c := &Client{log: cmp.Or(o.Logger, slog.Default()), label: truncate(label, labelBytesMax)}
	c.warnedAt, c.reporter = map[string]time.Time{}, newReporter()
	endpoints, err := resolveEndpoints(o.Endpoints, c.log)
	if err == nil {
		c.security, err = newSecurity(o, c.warn)
	}
	if err != nil {
		return nil, err
	}
	for _, endpoint := range endpoints {
		if !c.security.canDial(endpoint) {
			return nil, newError(ErrInvalidArgument, "refusing to send the token to %s in plaintext; "+
				"set ROLLCALL_CA, or ROLLCALL_INSECURE=true only on a trusted network", endpoint).
				withReason("PLAINTEXT_TOKEN")
		}
	}
	c.closing, c.beginClose = context.WithCancelCause(context.Background())
	c.ctx, c.close = context.WithCancelCause(context.Background())
	c.members = &members{client: c, configured: slices.Compact(slices.Sorted(slices.Values(endpoints)))}
	c.background.Go(c.members.run)
	return c, nil
}

// Close drains all registrations, ends the contexts of locks and keys, and closes all views and
// connections. It waits up to 7 s for locks to be released and for the work on keys to return. Any
// that remain pass on when their leases end. Close may be called again, and always returns nil.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		c.mu.Lock()
		c.beginClose(newClosedError())
		c.mu.Unlock()
		released, onReleased := context.WithTimeout(c.ctx, shutdownTimeout)
		c.background.Go(func() { c.holders.Wait(); onReleased() })
		<-released.Done()
		c.registrations.Wait()
		c.members.flushReports()
		c.mu.Lock()
		c.close(newClosedError())
		c.mu.Unlock()
		c.background.Wait()
	})
	return nil
}

// start runs fn in a goroutine of group, unless Close is already waiting for that group.
func (c *Client) start(group *sync.WaitGroup, fn func()) *Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil || group != &c.background && c.closing.Err() != nil {
		return newClosedError()
	}
	group.Go(fn)
	return nil
}

// warn logs a condition that needs an operator, unless it was logged recently.
func (c *Client) warn(message string, err error) {
	c.mu.Lock()
	last, wasLogged := c.warnedAt[message]
	isDue := !wasLogged || time.Since(last) > warningInterval
	if isDue {
		c.warnedAt[message] = time.Now()
	}
	c.mu.Unlock()
	if isDue {
		c.log.Warn("rollcall: "+message, "error", err)
	}
}

func orZero[T any](options *T) T { return *cmp.Or(options, new(T)) }

// truncate makes text fit a protobuf string of at most size bytes.
func truncate(text string, size int) string {
	return strings.ToValidUTF8(text[:min(len(text), size)], "")
}
