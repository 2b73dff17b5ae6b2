package scratch

import (
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"muster/agent/hostcheck"
	"muster/internal/owneddir"
	"muster/noded/shepherd"
)

// Host describes the node's own temporary directories, as they were when its daemon started.
type Host struct {
	// Shared maps the directories that jobs cannot have to themselves by default to the reason.
	Shared map[string]string

	keep     []string          // the node's directories that stay visible below a private one
	resolved map[string]string // the directories that can be private by default, without symbolic links
	mounted  []string          // the mount points below them
	tmpBase  *os.File          // see Provider.tempBase; nil if /tmp is no better place than the data directory
}

// InspectHost describes the directories dirs. keep lists those of the node that jobs need.
func InspectHost(dirs, keep []string, log *slog.Logger) *Host {
	h := &Host{Shared: map[string]string{}, resolved: map[string]string{}}
	for _, dir := range keep {
		h.keep = append(h.keep, dir)
		if target, err := filepath.EvalSymlinks(dir); err == nil && target != dir {
			h.keep = append(h.keep, target)
		}
	}
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		log.Warn("failed to list the mounts; taking the temporary directories for local ones", "err", err)
	}
	for _, dir := range dirs {
		target, err := filepath.EvalSymlinks(dir)
		if err != nil {
			continue // the node has no such directory
		}
		if reason := whyShared(shepherd.Mount{Target: target, Link: dir}, mounts, h.keep); reason != "" {
			h.Shared[dir] = reason
			continue
		}
		h.resolved[dir] = target
		for _, m := range mounts {
			if strings.HasPrefix(m.Mountpoint, target+"/") && !slices.Contains(h.mounted, m.Mountpoint) {
				h.mounted = append(h.mounted, m.Mountpoint)
			}
		}
	}
	return h
}

// whyShared returns why a directory must not be replaced unless the site asks for that, or "".
func whyShared(dir shepherd.Mount, mounts []*mountinfo.Info, keep []string) string {
	for _, m := range mounts {
		// A root file system on the network, as on a diskless node, does not make /tmp a place for sharing.
		if m.Mountpoint == dir.Target && hostcheck.IsNetworkFileSystem(m.FSType) {
			return "it is a network file system"
		}
	}
	for _, needed := range keep {
		if rest, ok := dir.Below(needed); ok && (rest == "" || owneddir.CheckPath(needed) != nil) {
			return "Muster has files in " + needed + ", whose path other users can change"
		}
	}
	return ""
}

// UseTmpDisk puts the private directories of jobs on the file system of /tmp, if that is a larger disk than the one of
// dataDir. Such a site has provided the disk for them.
func (h *Host) UseTmpDisk(dataDir string, log *slog.Logger) {
	var tmp, data unix.Statfs_t
	dir := h.resolved["/tmp"]
	if dir == "" || unix.Statfs(dir, &tmp) != nil || unix.Statfs(dataDir, &data) != nil {
		return
	}
	if tmp.Type == unix.TMPFS_MAGIC || tmp.Blocks*uint64(tmp.Bsize) <= data.Blocks*uint64(data.Bsize) {
		return
	}
	if err := h.openTmpBase(dir, dataDir); err != nil {
		log.Warn("cannot use the disk of /tmp for the jobs' temporary files; using the data directory", "err", err)
	}
}

// openTmpBase creates the base in tmp. It is named after dataDir, because the nodes of two clusters on one host may have the
// same name and job IDs.
func (h *Host) openTmpBase(tmp, dataDir string) error {
	dataDir, err := filepath.Abs(dataDir)
	if err != nil {
		return err
	}
	sum := sha256.Sum256([]byte(dataDir))
	base := filepath.Join(tmp, ".muster", hex.EncodeToString(sum[:4]))
	for _, dir := range []string{filepath.Dir(base), base} {
		if err := owneddir.Ensure(dir); err != nil {
			return err
		}
	}
	if h.tmpBase, err = os.Open(base); err != nil {
		return err
	}
	// systemd-tmpfiles leaves a locked directory alone. Without the lock, it only removes files that are days old.
	unix.Flock(int(h.tmpBase.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	return nil
}
