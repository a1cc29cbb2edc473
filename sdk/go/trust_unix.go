//go:build unix

package rollcall

import (
	"os"
	"strconv"
	"syscall"
)

// isTrusted reports whether only this user, root or the user behind sudo can change a path. A
// symbolic link and its target may have different owners, so both count.
func isTrusted(path string) bool {
	isOwn := func(info os.FileInfo) bool {
		owner := int(info.Sys().(*syscall.Stat_t).Uid)
		isSudoUser := os.Getuid() == 0 && os.Getenv("SUDO_UID") == strconv.Itoa(owner)
		return owner == 0 || owner == os.Getuid() || isSudoUser
	}
	link, linkErr := os.Lstat(path)
	target, err := os.Stat(path)
	return linkErr == nil && err == nil && isOwn(link) && isOwn(target) && target.Mode()&0o022 == 0
}
