package rollcall

import "log/slog"

// FindEndpoints lets a test see the default endpoints without dialing them.
func FindEndpoints() string { return findEndpoints(slog.New(slog.DiscardHandler)) }
