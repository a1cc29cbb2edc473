//go:build !unix

package rollcall

import (
	"os"
	"path/filepath"
)

// isTrusted reports whether a path is below the working directory or the user's profile. File modes
// say nothing on Windows, where any user may create a directory in the root of a drive.
func isTrusted(path string) bool {
	isBelow := func(dir string, dirErr error) bool {
		relative, err := filepath.Rel(dir, path)
		return dirErr == nil && err == nil && filepath.IsLocal(relative)
	}
	return isBelow(os.Getwd()) || isBelow(os.UserHomeDir())
}
