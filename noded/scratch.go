package noded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/rmtree"
	"muster/noded/inventory"
	"muster/noded/shepherd"
)

// A job's directories live under the scratch base set in cluster.toml. BASE/NODE/JOB.ATTEMPT is
// owned by root. It contains the scratch directory and one directory for each private mount, all
// owned by the job's user.

// scratchName is the name of the directory that ScratchVariable points to.
const scratchName = "scratch"

// ScratchVariable is the environment variable that holds the job's scratch directory on the node.
const ScratchVariable = "MUSTER_SCRATCH"

// shmMount is the private directory that is backed by memory instead of the scratch disk.
const shmMount = "/dev/shm"

// reasonNoPrivateDirs is the drain reason for a node that cannot mount private directories.
const reasonNoPrivateDirs = "cannot give jobs private directories: the node daemon is not running as root, or the shepherd is too old (reboot the node to replace it)"

// scratchDir returns the root-owned directory of an attempt, or "" if no scratch base is
// configured.
func (p *preparer) scratchDir(l *pb.Launch) string {
	if l.GetScratch().GetBase() == "" {
		return ""
	}
	return filepath.Join(l.Scratch.Base, p.cfg.Name, toKey(l.Attempt).String())
}

// scratchEnv returns the ScratchVariable environment entry, or nil if the attempt has no scratch
// directory.
func (p *preparer) scratchEnv(l *pb.Launch) []string {
	if dir := p.scratchDir(l); dir != "" {
		return []string{ScratchVariable + "=" + filepath.Join(dir, scratchName)}
	}
	return nil
}

// createScratch creates the empty directories of an attempt. The shepherd gives the private ones
// to the user after mounting them.
func (p *preparer) createScratch(l *pb.Launch) error {
	dir := p.scratchDir(l)
	if dir == "" {
		if l.GetScratch().GetStaging() != nil {
			return fmt.Errorf("cannot stage data: node %s has no job scratch directory configured", p.cfg.Name)
		}
		return nil
	}
	err := validateScratchBase(l.Scratch.Base)
	if err == nil {
		err = ensureOwnedDir(filepath.Dir(dir)) // verify ownership before removing anything below it
	}
	if err == nil {
		err = rmtree.Remove(dir)
	}
	if err == nil {
		err = ensureOwnedDir(dir)
	}
	userDir := filepath.Join(dir, scratchName)
	if err == nil {
		err = os.Mkdir(userDir, 0o700)
	}
	if err == nil && os.Geteuid() == 0 {
		err = os.Chown(userDir, int(l.Uid), int(l.Gid))
	}
	for _, m := range p.mountNamespace(l).Mounts {
		if err == nil && m.Source != "" {
			err = os.Mkdir(m.Source, 0o700)
		}
	}
	if err != nil {
		return scratchError{fmt.Errorf("create job scratch directory on node %s: %w", p.cfg.Name, err)}
	}
	return nil
}

// validateScratchBase rejects a base directory in which users could replace the directories that
// root creates.
func validateScratchBase(base string) error {
	var st unix.Stat_t
	if err := unix.Stat(base, &st); err != nil {
		return fmt.Errorf("%s: %w", base, err)
	}
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		return fmt.Errorf("%s is not a directory", base)
	}
	if st.Mode&0o022 != 0 && st.Mode&unix.S_ISVTX == 0 {
		return fmt.Errorf("%s is writable by other users; remove that permission or set the sticky bit", base)
	}
	return nil
}

// scratchError marks a failure to create a job's directories, which drains the node.
type scratchError struct{ err error }

func (s scratchError) Error() string { return s.err.Error() }
func (s scratchError) Unwrap() error { return s.err }

// mountNamespace returns the private mounts of an attempt. It is empty if the attempt has none.
func (p *preparer) mountNamespace(l *pb.Launch) shepherd.MountNamespace {
	var ns shepherd.MountNamespace
	dir := p.scratchDir(l)
	if dir == "" || len(l.Scratch.Private) == 0 {
		return ns
	}
	for _, at := range l.Scratch.Private {
		m := shepherd.Mount{Target: at}
		if at != shmMount {
			m.Source = filepath.Join(dir, strings.ReplaceAll(at, "/", "_"))
		}
		ns.Mounts = append(ns.Mounts, m)
	}
	ns.Keep = []string{p.cfg.SpoolDir, filepath.Dir(p.cfg.Socket), dir, filepath.Dir(p.cfg.Shepherd)}
	return ns
}

// removeScratch removes the directories of an attempt that has no processes left.
func (p *preparer) removeScratch(l *pb.Launch) {
	dir := p.scratchDir(l)
	if dir == "" {
		return
	}
	err := checkOwnedDir(filepath.Dir(dir))
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	if err == nil {
		err = rmtree.Remove(dir)
	}
	if err != nil {
		p.log.Error("failed to remove scratch directory", "job", l.Attempt.Job, "dir", dir, "err", err)
	}
}

// setScratchBase applies the configured scratch base and updates the node's temporary disk size,
// since --tmp refers to the disk that holds the scratch directories.
func (n *Node) setScratchBase(ctx context.Context, base string) {
	if base == n.scratch.base {
		return
	}
	n.scratch.base = base
	size, err := inventory.DiskMB(cmp.Or(base, inventory.TmpDir))
	if err != nil {
		n.log.Error("failed to get size of scratch disk", "err", err)
		return
	}
	if size != n.inventory().TmpDiskMB {
		inv := *n.inventory()
		inv.TmpDiskMB = size
		n.inv.Store(&inv)
		n.link.reconnect()
	}
	if base != "" {
		n.sweepScratch(ctx, filepath.Join(base, n.cfg.Name))
	}
}

// sweepScratch removes, in the background, the entries of dir that belong to no known attempt.
// They remain when launch records are lost in a crash or with their disk. If the base is
// world-writable, a user could have created dir or a symlink with its name; in that case nothing
// in it is removed or trusted.
func (n *Node) sweepScratch(ctx context.Context, dir string) {
	err := errors.Join(validateScratchBase(filepath.Dir(dir)), checkOwnedDir(dir))
	if errors.Is(err, os.ErrNotExist) {
		return // no job has run yet
	}
	if err != nil {
		n.log.Error("failed to sweep orphaned scratch directories", "err", err)
		return
	}
	var orphans []string
	entries, err := os.ReadDir(dir)
	if err != nil {
		n.log.Error("failed to sweep orphaned scratch directories", "err", err)
	}
	known := map[string]bool{}
	for k := range n.attempts {
		known[k.String()] = true
	}
	for _, e := range entries {
		if !known[e.Name()] {
			orphans = append(orphans, filepath.Join(dir, e.Name()))
		}
	}
	if len(orphans) == 0 {
		return
	}
	n.background.Go(func() { // not on a worker: this may take hours
		for _, dir := range orphans {
			isDone := false
			n.guard("stage-out", func() { isDone = n.resumeStageOut(ctx, dir) }, "dir", dir)
			if !isDone {
				continue
			}
			n.log.Info("removing orphaned scratch directory", "dir", dir)
			if err := rmtree.Remove(dir); err != nil {
				n.log.Error("failed to remove scratch directory", "dir", dir, "err", err)
			}
		}
	})
}
