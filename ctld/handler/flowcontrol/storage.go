package flowcontrol

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"muster/api"
)

const (
	// excessPerHour is the rate, and also the burst, at which a user may add excess bytes. It allows for
	// two of the largest arrays.
	excessPerHour = 256 << 20
	// maxReserve is the free space that users must leave, or a quarter of a smaller file system.
	maxReserve = 1 << 30
	// excessMargin multiplies the space that a change needs, because earlier ones may not be written yet.
	excessMargin = 4
)

// Storage keeps users from filling the controllers' disks, which would stop them all. Its rates start
// afresh on another leader. It is safe for concurrent use.
type Storage struct {
	space func() (Space, error)

	mu      sync.Mutex
	buckets map[uint32]*rate.Limiter // by UID
}

// Space describes a file system, in bytes. Total is 0 if it has no fixed size.
type Space struct{ Free, Total int64 }

// SpaceOf returns the space of the file system that holds dir.
func SpaceOf(dir string) (Space, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return Space{}, fmt.Errorf("read the free space of %s: %w", dir, err)
	}
	return Space{Free: int64(stat.Bavail) * int64(stat.Bsize), Total: int64(stat.Blocks) * int64(stat.Bsize)}, nil
}

// NewStorage returns a Storage for the data directory that space describes.
func NewStorage(space func() (Space, error)) *Storage {
	return &Storage{space: space, buckets: map[uint32]*rate.Limiter{}}
}

// Admit charges user uid for a change that adds records, which exceed ordinary ones by excess bytes. It
// fails with api.ErrState, which commands do not retry, if the disk is low or the user is over the rate.
func (s *Storage) Admit(uid uint32, excess int, now time.Time) error {
	space, err := s.space()
	if err != nil {
		return err
	}
	needed := min(maxReserve, space.Total/4) + excessMargin*int64(min(excess, excessPerHour))
	if space.Total > 0 && space.Free < needed {
		return &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("The controller is low on disk space: %d MiB are free, and the request needs %d MiB", space.Free>>20, needed>>20),
			Hint: "ask an administrator to free space; whole jobs and arrays can still be canceled",
		}
	}
	if excess > 0 && !s.take(uid, excess, now) {
		return &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("The oversized accounting records of user %d would exceed the limit of %d MiB an hour", uid, excessPerHour>>20),
			Hint: "shorten the arguments, options or dependencies, which every task and run repeats, or retry later",
		}
	}
	return nil
}

func (s *Storage) take(uid uint32, bytes int, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buckets[uid] == nil {
		maps.DeleteFunc(s.buckets, func(_ uint32, b *rate.Limiter) bool { return b.TokensAt(now) >= excessPerHour })
		s.buckets[uid] = rate.NewLimiter(rate.Limit(excessPerHour/time.Hour.Seconds()), excessPerHour)
	}
	return s.buckets[uid].AllowN(now, bytes)
}
