package nodehealth

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/diskspace"
	"muster/internal/retry"
	"muster/noded/loop"
)

const (
	// diskInterval is the mean time between two writes of a DiskWatch.
	diskInterval = 5 * time.Second
	// hangTimeout is how long a check may take before that is a fault in itself. A busy disk needs a few seconds.
	hangTimeout = 20 * time.Second
)

// DiskWatch checks that the data directory takes writes. One that hangs gives no error, and only a write that is synced
// reaches the device.
type DiskWatch struct {
	Loop  *loop.Loop
	Dir   string
	Write func() error // writes to Dir, and syncs
	// OnResult is called on the event loop with the disk's fault, or nil.
	OnResult func(error)
}

// Run writes regularly until ctx is canceled, and then once more.
func (w *DiskWatch) Run(ctx context.Context) {
	for isLast := false; !isLast; {
		isLast = !retry.Wait(ctx, diskInterval)
		hung := w.Loop.After(hangTimeout, func() {
			w.OnResult(fmt.Errorf("the data directory %s does not respond: a write has not finished within %s", w.Dir, hangTimeout))
		})
		err := w.Write()
		hung.Stop()
		switch {
		case diskspace.IsExhausted(err), errors.Is(err, unix.EROFS):
			err = nil // Prober.CheckSpace describes these
		case err != nil:
			err = fmt.Errorf("cannot write to the data directory: %w", err)
		}
		w.Loop.Post(ctx, func() { w.OnResult(err) })
	}
}

// noticeHang makes it a problem of the component if the returned function is not called within the limit. what names the check.
func (p *Prober) noticeHang(c Component, what string, limit time.Duration) (finished func() bool) {
	return p.Loop.After(limit, func() { p.Problems.Record(c, fmt.Errorf("%s has not finished within %s", what, limit)) }).Stop
}
