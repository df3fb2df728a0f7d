//go:build unix

package tidings

import (
	"os"
	"syscall"
)

// isOwnDirectory reports whether path is a directory of this user, and not a link to one.
func isOwnDirectory(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || !info.IsDir() {
		return false
	}
	status, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(status.Uid) == os.Geteuid()
}
