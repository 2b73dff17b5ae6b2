package scratch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/dirtree"
	"muster/internal/english"
	"muster/internal/owneddir"
	"muster/internal/provenance/filemark"
	"muster/internal/siteprogram"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// Some files in a private directory are not temporary: those of a job whose working directory it is, and the output files
// that srun has opened there. They move to the node's directory when the job ends.

const (
	// workDirFile, in hook.Attempt.Dir, holds the job's working directory if that is a private directory. A restarted noded no
	// longer has the request.
	workDirFile = "workdir"
	// deliveryTimeout bounds the copies to another file system.
	deliveryTimeout = 2 * time.Minute
)

var errNoRoom = errors.New("the disk is short of room")

// submission is what the hook needs of the job's request.
type submission struct {
	isInteractive, worksInPrivateDir bool
}

// isPrivateDir reports whether dir is one of the private directories on the disk.
func (m *mounts) isPrivateDir(dir string) bool {
	return slices.ContainsFunc(m.attempt.MountNamespace.Mounts, func(mount shepherd.Mount) bool {
		rest, ok := mount.Below(dir)
		return ok && rest == "" && mount.Source != ""
	})
}

func (m *mounts) recordSubmission() error {
	var req job.Request
	if err := wire.DecodeStrict(m.attempt.Launch.GetInfo().GetRequest(), &req); err != nil {
		return fmt.Errorf("decode job request: %w", err)
	}
	s := &submission{isInteractive: req.Interactive, worksInPrivateDir: m.isPrivateDir(req.Batch.WorkDir)}
	m.submission.Store(s)
	if !s.worksInPrivateDir {
		return nil
	}
	return os.WriteFile(filepath.Join(m.attempt.Dir, workDirFile), []byte(req.Batch.WorkDir), 0o600)
}

// stray is an entry that stays in a private directory.
type stray struct {
	path string // as the job knows it
	err  error  // why it could not be moved; nil if it was not meant to be
}

// deliver moves the entries that are not temporary to the node's directories. It returns those for which that has failed, and
// the others with files for which isMeant reports that the user expects them there.
func (m *mounts) deliver(ctx context.Context, isMeant func(path string) bool) (strays []stray) {
	if owneddir.Check(m.attempt.Dir) != nil {
		return nil // inspectSources reports that
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	workDir, _ := os.ReadFile(filepath.Join(m.attempt.Dir, workDirFile)) // most jobs have none
	for _, mount := range m.attempt.MountNamespace.Mounts {
		source, err := os.Open(mount.Source)
		if err != nil {
			continue // it is in memory, or was never created
		}
		rest, isBelow := mount.Below(string(workDir))
		var names []string
		dirtree.ForEachName(ctx, source, func(name string) { names = append(names, name) })
		slices.Sort(names)
		for _, name := range names {
			stat, err := dirtree.StatAt(int(source.Fd()), name)
			kind := stat.Mode & unix.S_IFMT
			isData := kind == unix.S_IFREG || kind == unix.S_IFDIR || kind == unix.S_IFLNK
			if err != nil || !isData || stat.Uid != m.attempt.Launch.Uid || shepherd.IsPlaceholder(stat) || strings.HasPrefix(name, shepherd.TicketCachePrefix) {
				continue
			}
			path := filepath.Join(mount.Target, name)
			_, isOutput := filemark.Of(filepath.Join(mount.Source, name))
			if isOutput || isBelow && rest == "" {
				err = m.move(ctx, source, name, mount.Target)
				if err == nil {
					continue
				}
			}
			if (err != nil || isMeant(path)) && (kind == unix.S_IFREG || holdsFile(source, name)) {
				strays = append(strays, stray{path, err})
			}
		}
		source.Close()
	}
	return strays
}

// holdsFile reports whether an entry is a directory with a regular file below it.
func holdsFile(parent *os.File, name string) bool {
	dir, err := dirtree.OpenSubdir(parent, name)
	if err != nil {
		return false
	}
	defer dir.Close()
	return dirtree.HasFile(dir)
}

// move moves an entry of a private directory to the node's directory target. It replaces nothing there, and only the user
// can read the entry afterwards.
func (m *mounts) move(ctx context.Context, source *os.File, name, target string) error {
	to, err := os.Open(target)
	if err != nil {
		return err
	}
	defer to.Close()
	if stat, err := dirtree.StatAt(int(to.Fd()), ""); err != nil || stat.Mode&0o003 != 0o003 {
		return unix.EACCES // the user could not create it there
	}
	if _, err := dirtree.StatAt(int(to.Fd()), name); err == nil {
		return unix.EEXIST
	}
	if err := closeToOthers(source, name, m.attempt.Launch.Uid); err != nil {
		return err
	}
	rename := func(from *os.File) error {
		if disk, err := m.provider.statDisk(target); err == nil && disk.isShort() {
			return errNoRoom // nothing could evict it from there
		}
		return unix.Renameat2(int(from.Fd()), name, int(to.Fd()), name, unix.RENAME_NOREPLACE)
	}
	if err := rename(source); err != unix.EXDEV {
		return err
	}

	// The copy gets its name only when it is complete.
	work, err := os.MkdirTemp(target, ".muster-")
	if err != nil {
		return err
	}
	defer removeEntry(work)
	l, inner := m.attempt.Launch, filepath.Join(work, "copy")
	if err := errors.Join(os.Chmod(work, 0o711), os.Mkdir(inner, 0o700), os.Chown(inner, int(l.Uid), int(l.Gid))); err != nil {
		return err
	}
	from := filepath.Join(source.Name(), name)
	args := shepherd.AsUserArgs(m.shepherd, l.Uid, l.Gid, l.Groups, []string{"/bin/cp", "-a", from, inner})
	if err := siteprogram.Run(ctx, deliveryTimeout, args, func(cmd *exec.Cmd) { cmd.Dir, cmd.Env = "/", []string{} }); err != nil {
		return err
	}
	copied, err := os.Open(inner)
	if err != nil {
		return err
	}
	defer copied.Close()
	if err := rename(copied); err != nil {
		return err
	}
	removeEntry(from)
	return nil
}

// removeEntry removes a file or a tree. A failure only leaves it in place.
func removeEntry(path string) {
	if os.Remove(path) != nil {
		dirtree.Remove(path)
	}
}

// closeToOthers takes all permissions on a user's entry from everybody else. It follows no link.
func closeToOthers(dir *os.File, name string, uid uint32) error {
	fd, err := unix.Openat(int(dir.Fd()), name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	switch stat, err := dirtree.StatAt(fd, ""); {
	case err != nil:
		return err
	case stat.Uid != uid:
		return unix.EPERM
	case stat.Mode&unix.S_IFMT == unix.S_IFLNK:
		return nil
	default:
		return os.Chmod("/proc/self/fd/"+strconv.Itoa(fd), fs.FileMode(stat.Mode&0o700))
	}
}

// isOwnOnNode reports whether the user has an entry of that path in the node's directory. Names such as hsperfdata_USER do not
// count, because programs create those wherever they run.
func (m *mounts) isOwnOnNode(path string) bool {
	l := m.attempt.Launch
	if rest, ok := strings.CutSuffix(path, l.User); ok && strings.TrimRight(rest, "_-.") != rest {
		return false
	}
	stat, err := dirtree.StatAt(unix.AT_FDCWD, path)
	return err == nil && stat.Uid == l.Uid
}

// describeStrays returns a line for the job's output, or "" if there are none.
func (m *mounts) describeStrays(strays []stray) string {
	if len(strays) == 0 {
		return ""
	}
	first := strays[0]
	what, why := english.Printable(first.path), ""
	if len(strays) > 1 {
		what += fmt.Sprintf(" and %d more", len(strays)-1)
	}
	if first.err != nil {
		why = " (" + english.Printable(english.Truncate(first.err.Error(), 200)) + ")"
	}
	return fmt.Sprintf("slurmstepd: the job has written %s to its own %s, not to that of %s%s; after the job, muster why %d says how to fetch the files\n",
		what, filepath.Dir(first.path), m.provider.Node, why, m.attempt.Key().Job)
}

// BindGroup implements hook.GroupProvider. The user of an srun outside a batch job expects the files when it returns, and
// sees no later message.
func (m *mounts) BindGroup(g *hook.Group) hook.Hook {
	s := m.submission.Load()
	if s == nil || !s.isInteractive {
		return nil
	}
	t := &g.Template
	args := t.Args
	if t.StepArgs {
		args = slices.Concat(args, t.Step.Args)
	}
	named := m.attempt.MountNamespace.PathsIn(strings.Join(args, " "))
	if !s.worksInPrivateDir && !m.isPrivateDir(t.Dir) && len(named) == 0 {
		return nil
	}
	m.steps.Add(1)
	return &stepFiles{mounts: m, group: g, named: named}
}

// stepFiles is the hook for a step of an interactive job that may write results to a private directory.
type stepFiles struct {
	mounts *mounts
	group  *hook.Group
	named  []string // the paths on its command line
}

// Setup implements hook.Hook.
func (*stepFiles) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (s *stepFiles) Teardown(ctx context.Context) error {
	m := s.mounts
	if m.steps.Add(-1) > 0 {
		return nil // another step may be using the files
	}
	strays := m.deliver(ctx, func(path string) bool {
		entry := shepherd.Mount{Target: path}
		isNamed := slices.ContainsFunc(s.named, func(name string) bool {
			_, ok := entry.Below(name)
			return ok
		})
		return s.group.FirstNode && (isNamed || filepath.Dir(path) == filepath.Clean(s.group.Template.Dir) || m.isOwnOnNode(path))
	})
	if len(strays) > 0 {
		s.group.Notify(m.describeStrays(strays))
	}
	return nil
}
