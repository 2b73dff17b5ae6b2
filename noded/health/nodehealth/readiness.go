package nodehealth

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"muster/agent/hostcheck"
	"muster/internal/faults"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/internal/siteprogram"
	"muster/noded/attempt/launch"
)

// Readiness checks what a node needs from the rest of the site, and is often without for a while after a boot. It
// is safe for concurrent use.
type Readiness struct {
	Node string // node name
	Root string // the directory that contains etc, proc and var

	scratch  atomic.Pointer[scratchDisk]
	programs atomic.Pointer[[]string] // patterns of the prologs and epilogs
}

// scratchTimeout is how long the scratch disk may take to respond.
const scratchTimeout = 5 * time.Second

type scratchDisk struct {
	base string
	// hadSpace is set once the disk has had free space. If it fills up after that, the disk-space check
	// reports it, which an operator can override.
	hadSpace atomic.Bool
	checks   singleflight.Group // a disk that hangs costs one thread
}

// SetScratch sets the parent of the scratch directories, or "" if there is none.
func (r *Readiness) SetScratch(base string) { r.scratch.Store(&scratchDisk{base: base}) }

// Check returns what the node is waiting for, or nil if it is ready.
func (r *Readiness) Check() error {
	if faults.Enabled(faults.SkipReadiness) {
		return nil
	}
	err := hostcheck.CheckMounts(r.Root)
	if err == nil { // otherwise the scratch disk may be one of them
		err = r.checkScratch()
	}
	if err == nil { // and the programs may be on one
		err = r.checkPrograms()
	}
	return errors.Join(err, nss.CheckDaemons(r.Root))
}

// checkPrograms returns an error if a prolog or epilog cannot be run. The next job would drain the node, and be held.
func (r *Readiness) checkPrograms() error {
	patterns := r.programs.Load()
	if patterns == nil {
		return nil
	}
	paths, err := siteprogram.Expand(*patterns)
	for i := 0; i < len(paths) && err == nil; i++ {
		err = siteprogram.CheckExecutable(paths[i])
	}
	if err != nil {
		return fmt.Errorf("waiting for a prolog or epilog: %w", err)
	}
	return nil
}

func (r *Readiness) checkScratch() error {
	d := r.scratch.Load()
	if d == nil || d.base == "" {
		return nil
	}
	select {
	case result := <-d.checks.DoChan("", func() (any, error) { return nil, d.check(r.Node) }):
		if result.Err == nil {
			return nil
		}
		return fmt.Errorf("waiting for scratch space: %w", result.Err)
	case <-time.After(scratchTimeout):
		return fmt.Errorf("waiting for scratch space: %s does not respond", d.base)
	}
}

func (d *scratchDisk) check(node string) error {
	err := launch.CheckFileSystem(d.base)
	if err == nil {
		d.hadSpace.Store(true)
	} else if !errors.Is(err, launch.ErrFull) || !d.hadSpace.Load() {
		return err
	}
	return owneddir.Ensure(filepath.Join(d.base, node))
}
