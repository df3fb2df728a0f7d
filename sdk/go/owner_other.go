//go:build !unix

package tidings

// isOwnDirectory reports false, because the agent runs only on Unix.
func isOwnDirectory(string) bool { return false }
