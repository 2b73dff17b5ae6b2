package hostcheck

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// ignoreOption exempts an entry of fstab(5) from CheckMounts. mount(8) ignores options that begin with "x-".
const ignoreOption = "x-muster.ignore"

var networkFileSystems = []string{
	"nfs", "nfs4", "lustre", "gpfs", "beegfs", "wekafs", "ceph", "cifs", "smb3", "panfs", "pvfs2", "glusterfs",
	"fuse.ceph-fuse", "fuse.glusterfs", "fuse.juicefs", "fuse.daos", "fuse.quobyte", "fuse.hf3fs",
}

// IsNetworkFileSystem reports whether a type of file system has a server.
func IsNetworkFileSystem(fsType string) bool { return slices.Contains(networkFileSystems, fsType) }

// fstabEntry is a file system that jobs may need.
type fstabEntry struct {
	path       string
	isWritable bool // it is a network file system without the option ro
}

// parseFstab returns the entries that are mounted at boot. nofail exempts only a local disk: on a network file
// system, sites use it to keep the boot from hanging, not because jobs can do without.
func parseFstab(text string) (entries []fstabEntry) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`)
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) < 3 || strings.HasPrefix(f[0], "#") || !filepath.IsAbs(f[1]) || f[2] == "swap" || f[2] == "ignore" {
			continue
		}
		has := func(option string) bool { return len(f) > 3 && slices.Contains(strings.Split(f[3], ","), option) }
		isNetwork := IsNetworkFileSystem(f[2]) || has("_netdev")
		path := filepath.Clean(unescape.Replace(f[1]))
		if path != "/" && !has("noauto") && !has(ignoreOption) && (isNetwork || !has("nofail")) {
			entries = append(entries, fstabEntry{path: path, isWritable: isNetwork && !has("ro") && !has("bind") && !has("rbind")})
		}
	}
	return entries
}

// CheckMounts returns an error that names the file systems of fstab(5) that are not mounted as declared. An
// automounter counts as the mount. root is the directory that contains etc and proc.
func CheckMounts(root string) error {
	text, err := os.ReadFile(filepath.Join(root, "etc/fstab"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	entries := parseFstab(string(text))
	if err != nil || len(entries) == 0 {
		return err
	}
	mounts, err := ReadMounts(root)
	if err != nil {
		return err
	}
	byPath := map[string]*mountinfo.Info{} // the last mount on a path hides the earlier ones
	for _, m := range mounts {
		byPath[m.Mountpoint] = m
	}
	var missing []string
	for _, e := range entries {
		m := byPath[e.path]
		if m == nil {
			m = byPath[resolveLinks(root, e.path, byPath)]
		}
		switch {
		case m == nil:
			missing = append(missing, e.path)
		case e.isWritable && slices.Contains(strings.Split(m.Options, ","), "ro"):
			missing = append(missing, e.path+" (read-only)")
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("waiting for mounts in /etc/fstab: %s", strings.Join(missing, ", "))
	}
	return nil
}

// resolveLinks returns path as the mount table would show it, or "" if that is unknown. It does not look below a
// network file system, which may hang.
func resolveLinks(root, path string, mounts map[string]*mountinfo.Info) string {
	for dir := filepath.Dir(path); dir != "/"; dir = filepath.Dir(dir) {
		if m := mounts[dir]; m != nil && IsNetworkFileSystem(m.FSType) {
			return ""
		}
	}
	resolved, err := filepath.EvalSymlinks(filepath.Join(root, path))
	if err != nil {
		return ""
	}
	return filepath.Join("/", strings.TrimPrefix(resolved, filepath.Clean(root)))
}

// ReadMounts returns the mount table of this process. root is the directory that contains proc.
func ReadMounts(root string) ([]*mountinfo.Info, error) {
	f, err := os.Open(filepath.Join(root, "proc/self/mountinfo"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return mountinfo.GetMountsFromReader(f, nil)
}
