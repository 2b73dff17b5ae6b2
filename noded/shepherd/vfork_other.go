//go:build !amd64

package shepherd

import "errors"

// forkIsolated needs a few lines of assembly for each type of processor.
func (*spawner) forkIsolated(*command, *handle) (uint64, error) {
	return 0, unsupported{errors.ErrUnsupported}
}
