package flowcontrol

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"muster/api"
	"muster/internal/diskspace"
)

const (
	// excessPerHour is the rate, and also the burst, at which a user may add excess bytes. It allows for
	// two of the largest arrays.
	excessPerHour = 256 << 20
	// budgetDivisor gives a user's budget, as a part of the free space beyond the minimum. The rest is for other users,
	// and for the copies in the Raft log and the snapshots.
	budgetDivisor = 4
	// On a full disk, a user's changes may take 1/changeDivisor of the reserve, and with cancellations 1/cancelDivisor.
	changeDivisor = 32
	cancelDivisor = 8
	// entryOverhead is about what a Raft entry takes apart from its command, in bytes.
	entryOverhead = 128
)

// Storage divides the leader's disk among the users. Its rates start afresh on another leader. It is safe for
// concurrent use.
type Storage struct {
	space func() (diskspace.Space, error)

	mu      sync.Mutex
	buckets map[uint32]*rate.Limiter // by UID
	logged  map[uint32]int64         // bytes by UID since the disk became full
}

// Holdings tells what users have stored. *state.Snapshot implements it.
type Holdings interface {
	StoresMoreThan(uid uint32, bytes int64) bool
}

// NewStorage returns a Storage for the data directory that space describes.
func NewStorage(space func() (diskspace.Space, error)) *Storage {
	return &Storage{space: space, buckets: map[uint32]*rate.Limiter{}, logged: map[uint32]int64{}}
}

// AdmitCommand charges user uid for a command of the given size while the disk is full, so that nobody can use up the
// Raft log's reserve. It fails with api.ErrState, which commands do not retry.
func (s *Storage) AdmitCommand(uid uint32, bytes int, isCancel bool) error {
	space, err := s.space()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !space.IsFull() {
		clear(s.logged)
		return nil
	}
	limit := space.Reserve() / changeDivisor
	if isCancel {
		limit = space.Reserve() / cancelDivisor
	}
	total := s.logged[uid] + int64(bytes) + entryOverhead
	if total > limit {
		return &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("The controller's disk is full, and the changes of user %d have used up their share of its reserve", uid),
			Hint: "ask an administrator to free space",
		}
	}
	s.logged[uid] = total
	return nil
}

// Admit charges user uid for a change that adds records, which exceed ordinary ones by excess bytes, and blobBytes of
// scripts and environments. It fails with api.ErrState if the disk is low, or the user is over the budget or the rate.
func (s *Storage) Admit(held Holdings, uid uint32, excess, blobBytes int, now time.Time) error {
	space, err := s.space()
	if err != nil {
		return err
	}
	budget := (space.Free - space.MinFree()) / budgetDivisor
	switch {
	case space.Total == 0:
	case space.Free < space.MinFree():
		return &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("The controller is low on disk space: %d MiB are free, and it needs %d MiB", space.Free>>20, space.MinFree()>>20),
			Hint: "ask an administrator to free space; whole jobs and arrays can still be canceled",
		}
	case held.StoresMoreThan(uid, budget-int64(min(excess, excessPerHour)+blobBytes)):
		return &api.Error{
			Kind: api.ErrState,
			Text: fmt.Sprintf("The jobs of user %d would exceed their share of the controller's disk space, which is now %d MiB", uid, budget>>20),
			Hint: "cancel jobs or wait for them to end, and keep data out of scripts, arguments and the environment",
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
