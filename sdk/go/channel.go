package rollcall

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

var processStart = time.Now()

// A channel is a gRPC connection to one member. It is opened by its first call.
type channel struct {
	*grpc.ClientConn
	// These tell a slow link from a hung member: the bytes in both directions, and the time since
	// processStart at which the last ones arrived.
	traffic, lastRead atomic.Int64
	socket            atomic.Pointer[net.TCPConn]
	tlsError          atomic.Pointer[error]
}

func (c *Client) newChannel(endpoint string) *channel {
	ch, transport := &channel{}, insecure.NewCredentials()
	if s := c.security; s.usesTLS {
		transport = recordingTLS{credentials.NewTLS(reload(s, &s.tls, s.readTLS)), ch}
	}
	// The dialer also keeps gRPC from using https_proxy. Only the target could make NewClient fail,
	// and that is a constant.
	dial := func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", endpoint)
		if err != nil {
			return nil, err
		}
		ch.socket.Store(conn.(*net.TCPConn))
		return countingConn{conn, ch}, nil
	}
	ch.ClientConn, _ = grpc.NewClient("passthrough:///member", grpc.WithAuthority(endpoint),
		grpc.WithContextDialer(dial), grpc.WithTransportCredentials(transport),
		grpc.WithPerRPCCredentials(c.security), grpc.WithDisableRetry(),
		grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(messageBytesMax)))
	return ch
}

// reset closes the connection and discards its unsent bytes. The kernel could otherwise deliver a
// write that was reported as failed when a partition heals.
func (ch *channel) reset() {
	if socket := ch.socket.Load(); socket != nil {
		_ = socket.SetLinger(0)
		_ = socket.Close()
	}
	_ = ch.Close()
}

// getTLSReason returns the Error.Reason of a failed handshake, of which gRPC keeps only the text.
func (ch *channel) getTLSReason() string {
	err := orZero(ch.tlsError.Load())
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case isInvalid && invalid.Reason == x509.Expired:
		return "SERVER_CERTIFICATE_EXPIRED"
	case errors.As(err, new(x509.HostnameError)):
		return "HOSTNAME_MISMATCH"
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "UNKNOWN_CA"
	}
	return ""
}

type recordingTLS struct {
	credentials.TransportCredentials
	channel *channel
}

func (t recordingTLS) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := t.TransportCredentials.ClientHandshake(ctx, authority, raw)
	t.channel.tlsError.Store(&err)
	return conn, info, err
}

type countingConn struct {
	net.Conn
	channel *channel
}

func (c countingConn) Read(buffer []byte) (int, error) {
	n, err := c.Conn.Read(buffer)
	c.channel.traffic.Add(int64(n))
	c.channel.lastRead.Store(int64(time.Since(processStart)))
	return n, err
}

func (c countingConn) Write(buffer []byte) (int, error) {
	c.channel.traffic.Add(int64(len(buffer)))
	return c.Conn.Write(buffer)
}
