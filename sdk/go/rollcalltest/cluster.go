// Package rollcalltest runs a throwaway Rollcall cluster in a test.
package rollcalltest

import (
	"bufio"
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
)

// A Cluster is a real member on loopback, with its data in a temporary directory.
type Cluster struct {
	// Endpoint is the HOST:PORT of the member, for ROLLCALL_ENDPOINTS.
	Endpoint string
}

// Start starts a cluster that stops when the test ends. It runs the command in ROLLCALL_BIN, or
// else `rollcall` from the PATH.
func Start(t testing.TB) *Cluster {
	t.Helper()
	command, err := exec.LookPath(cmp.Or(os.Getenv("ROLLCALL_BIN"), "rollcall"))
	if err != nil {
		t.Fatalf("cannot start a cluster: %v; install the rollcall command, or set ROLLCALL_BIN", err)
	}
	var output string
	for range 5 { // Another process may have one of the ports.
		var endpoint string
		if endpoint, output = start(t, command); endpoint != "" {
			return &Cluster{endpoint}
		}
	}
	t.Fatalf("cannot start a cluster:\n%s", output)
	return nil
}

// start runs `rollcall dev` on ports below the ephemeral range. The endpoint is empty if it exits.
func start(t testing.TB, command string) (endpoint, output string) {
	port := strconv.Itoa(30_100 + 10*rand.N(250))
	// A test that panics or times out runs no cleanup, so the process also ends by itself.
	lifetime := time.Hour
	if t, ok := t.(*testing.T); ok {
		if deadline, ok := t.Deadline(); ok {
			lifetime = time.Until(deadline) + time.Second
		}
	}
	cmd := exec.Command(command, "dev", "--members", "1", "--base-port", port, "--for", strconv.Itoa(int(lifetime.Seconds()))+"s")
	cmd.Dir = t.TempDir()
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool { return strings.HasPrefix(entry, "ROLLCALL_") })
	stdout, _ := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err.Error()
	}
	t.Cleanup(func() {
		if cmd.Process.Signal(os.Interrupt) != nil {
			_ = cmd.Process.Kill()
		}
		defer time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait()
	})
	defer time.AfterFunc(time.Minute, func() { _ = stdout.Close() }).Stop()
	for lines := bufio.NewScanner(stdout); lines.Scan(); output += lines.Text() + "\n" {
		if fields := strings.Fields(lines.Text()); len(fields) > 1 && fields[0] == "ready" {
			go io.Copy(io.Discard, stdout)
			return fields[1], output
		}
	}
	return "", output
}

// Connect returns a client of the cluster that is closed when the test ends. It ignores the
// environment, whose token and namespace are those of another cluster.
func (c *Cluster) Connect(t testing.TB) *rollcall.Client {
	t.Helper()
	client, err := rollcall.Connect(&rollcall.Options{Endpoints: []string{c.Endpoint}, IgnoreEnvironment: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}
