package rollcall

import (
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

const defaultEndpoint = "127.0.0.1:8655"

// resolveEndpoints validates the given endpoints, or finds them if there are none.
func resolveEndpoints(given []string, log *slog.Logger) ([]string, *Error) {
	text := strings.Join(given, ",")
	if len(given) == 0 {
		text = findEndpoints(log)
	}
	var endpoints []string
	for endpoint := range strings.SplitSeq(text, ",") {
		if endpoint = strings.TrimSpace(endpoint); endpoint == "" {
			continue
		}
		host, port, _ := net.SplitHostPort(endpoint)
		if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || host == "" {
			return nil, newError(ErrInvalidArgument, "an endpoint must be HOST:PORT, got %q", endpoint)
		}
		endpoints = append(endpoints, endpoint)
	}
	if len(endpoints) == 0 {
		return nil, newError(ErrInvalidArgument, "no endpoint was given; pass a member's HOST:PORT")
	}
	return endpoints, nil
}

// findEndpoints tries ROLLCALL_ENDPOINTS, and then the file that `rollcall dev` writes into the
// working directory or a parent. A parent such as /tmp may belong to anyone, so a file counts only
// if no other user can write to it.
func findEndpoints(log *slog.Logger) string {
	if text := strings.TrimSpace(os.Getenv("ROLLCALL_ENDPOINTS")); text != "" {
		return text
	}
	for dir, err := os.Getwd(); err == nil; dir = filepath.Dir(dir) {
		file := filepath.Join(dir, ".rollcall", "endpoint")
		if isTrusted(filepath.Dir(file)) && isTrusted(file) {
			if content, _ := os.ReadFile(file); strings.TrimSpace(string(content)) != "" {
				return string(content)
			}
		} else if _, err := os.Stat(file); err == nil {
			log.Warn("rollcall: ignored a file that other users may change; set ROLLCALL_ENDPOINTS",
				"file", file)
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	return defaultEndpoint
}

// isLoopback reports whether the host of HOST:PORT is certain to be this machine.
func isLoopback(endpoint string) bool {
	host, _, _ := net.SplitHostPort(endpoint)
	address, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && address.IsLoopback()
}
