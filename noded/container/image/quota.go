package image

import (
	"errors"
	"fmt"
	"sync"

	"muster/internal/progress"
)

// inodeBytes is charged for every file in addition to its size, so that the quota also bounds the number
// of files.
const inodeBytes = 4096

var errTooLarge = errors.New("the unpacked image is larger than the node's cache")

// quota bounds the unpacked size of an image. It is safe for concurrent use.
type quota struct {
	limit int64

	mu   sync.Mutex
	used int64
}

func (q *quota) charge(bytes int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if bytes < 0 || bytes > q.limit-q.used {
		return q.exceeded()
	}
	q.used += bytes
	return nil
}

func (q *quota) refund(bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used -= bytes
}

func (q *quota) exceeded() error {
	return fmt.Errorf("%w (%s); use a smaller image, or ask the administrator for a larger cache", errTooLarge, progress.Bytes(q.limit))
}
