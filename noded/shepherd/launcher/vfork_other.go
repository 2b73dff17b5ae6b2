//go:build !amd64

package launcher

import "errors"

// forkIsolated is unsupported here: it needs a few lines of assembly for each architecture.
func (*spawner) forkIsolated(*command, *handle) (uint64, error) {
	return 0, unsupportedError{errors.ErrUnsupported}
}
