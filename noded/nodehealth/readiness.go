package nodehealth

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"

	"muster/health/hostcheck"
	"muster/internal/faults"
	"muster/internal/nss"
	"muster/internal/owneddir"
	"muster/noded/launch"
)

// Readiness checks what a node needs from the rest of the site, and is often without for a while after a boot. It
// is safe for concurrent use.
type Readiness struct {
	Node string // node name
	Root string // the directory that contains etc, proc and var

	scratch atomic.Pointer[string]
}

// SetScratch sets the parent of the scratch directories, or "" if there is none.
func (r *Readiness) SetScratch(base string) { r.scratch.Store(&base) }

// Check returns what the node is waiting for, or nil if it is ready.
func (r *Readiness) Check() error {
	if faults.Enabled(faults.SkipReadiness) {
		return nil
	}
	err := hostcheck.CheckMounts(r.Root)
	if err == nil { // otherwise the scratch disk may be one of them
		err = r.checkScratch()
	}
	return errors.Join(err, nss.CheckDaemons(r.Root))
}

func (r *Readiness) checkScratch() error {
	base := r.scratch.Load()
	if base == nil || *base == "" {
		return nil
	}
	err := launch.CheckFileSystem(*base)
	if err == nil {
		err = owneddir.Ensure(filepath.Join(*base, r.Node))
	}
	if err != nil {
		return fmt.Errorf("waiting for scratch space: %w", err)
	}
	return nil
}
