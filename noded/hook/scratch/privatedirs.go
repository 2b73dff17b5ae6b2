package scratch

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// lockDir is in memory on the node, like shepherd.SharedMemoryDir.
const lockDir = "/run/lock"

// sourcePrefix begins the names of the private directories in hook.Attempt.Dir, in which it stands for a slash.
const sourcePrefix = "_"

var errCannotMount = errors.New("cannot give jobs the private directories that [scratch] lists: the node daemon is not root with the capability SYS_ADMIN and the permission to mount, or the shepherd is too old (reboot the node to replace it)")

// privateMounts returns the directories that a launch gets to itself, with the names of their sources in
// hook.Attempt.Dir.
func (p *Provider) privateMounts(s *pb.Scratch) (mounts []shepherd.Mount) {
	// A size could have no effect without them.
	isUnwanted := p.SharesTmp && (s.GetSizeMb() == 0 || s.GetBase() != "")
	if s.GetPrivateByDefault() && (isUnwanted || !p.CanMount()) {
		return nil
	}
	for _, dir := range s.GetPrivate() {
		m := shepherd.Mount{Target: dir}
		if s.PrivateByDefault {
			m.Target = p.Host.resolved[dir]
			isCovered := (&shepherd.MountNamespace{Mounts: mounts}).Covers(m.Target) // as if /var/tmp is a link to /tmp
			if m.Target == "" || isCovered {
				continue
			}
		}
		if m.Target != dir {
			m.Link = dir
		}
		if isInMemory := dir == shepherd.SharedMemoryDir || dir == lockDir && s.KeepLeftoversS != 0; !isInMemory {
			m.Source = strings.ReplaceAll(dir, "/", sourcePrefix)
		}
		mounts = append(mounts, m)
	}
	return mounts
}

// PrivateDirs provides the hook that replaces directories such as /tmp and /dev/shm with ones that only the job sees.
// It must follow Provider, whose directory holds their contents, and any hook that can keep that directory.
type PrivateDirs struct {
	Scratch  *Provider
	Shepherd string // path of muster-shepherd, which switches to the job's user
}

// Bind implements hook.Provider.
func (d *PrivateDirs) Bind(a *hook.Attempt) hook.Hook {
	p := d.Scratch
	settings := a.Launch.GetScratch()
	list := p.privateMounts(settings)
	if len(list) == 0 {
		return nil
	}
	h := &mounts{provider: p, attempt: a, shepherd: d.Shepherd}
	ns := &a.MountNamespace
	for _, m := range list {
		if m.Source != "" {
			m.Source = filepath.Join(a.Dir, m.Source)
			h.sources = append(h.sources, m.Source)
		}
		ns.Mounts = append(ns.Mounts, m)
	}
	if settings.KeepLeftoversS == 0 {
		ns.Keep = slices.Concat(ns.Keep, p.Host.keep, []string{a.Dir})
		return h
	}
	ns.Keep = slices.Concat(ns.Keep, p.Host.keep, []string{filepath.Dir(a.Dir)}) // with what the user's earlier jobs have left
	ns.ShowsOwn = true
	ns.Shown = slices.Concat(ns.Shown, p.Host.mounted)
	ns.HasOwnIPC = ns.Covers(shepherd.SharedMemoryDir)
	ns.MayUseMPS = len(a.Launch.GetResources().GetDevices()) > 0
	return h
}

// mounts is the hook for one attempt.
type mounts struct {
	provider  *Provider
	attempt   *hook.Attempt
	sources   []string
	leftovers *pb.Leftovers // set by Teardown
	shepherd  string

	submission atomic.Pointer[submission] // nil unless this process has run Setup
	steps      atomic.Int32               // the number of stepFiles that have not been torn down
}

// OwnsData implements hook.DataOwner.
func (m *mounts) OwnsData() {}

// Setup implements hook.Hook. The shepherd gives the directories to the user after mounting them.
func (m *mounts) Setup(context.Context) error {
	if !m.provider.CanMount() {
		return &hook.NodeError{Err: errCannotMount}
	}
	err := m.createSources()
	if err == nil && m.attempt.MountNamespace.ShowsOwn {
		err = m.recordSubmission()
	}
	if err != nil {
		return setupError(m.attempt, fmt.Errorf("create private directory on node %s: %w", m.provider.Node, err))
	}
	return nil
}

// sourceMode returns the mode of a user's private directories. Root's programs may switch to other users, as apt does, so
// its directories are protected by their parent instead.
func sourceMode(uid uint32) fs.FileMode {
	if uid == 0 {
		return fs.ModeSticky | 0o777
	}
	return 0o700
}

func (m *mounts) createSources() error {
	a := m.attempt
	// The shepherd creates the mount points of these only in a directory that the user cannot change.
	needsOwnership := slices.ContainsFunc(a.MountNamespace.Keep, a.MountNamespace.Covers)
	mode := sourceMode(a.Launch.Uid)
	for _, dir := range m.sources {
		err := os.Mkdir(dir, 0o700)
		isUsed := errors.Is(err, os.ErrExist)
		switch {
		case isUsed && (needsOwnership || a.InheritsData()): // it is taken back until it is mounted
			err = errors.Join(os.Lchown(dir, os.Geteuid(), os.Getegid()), os.Chmod(dir, mode))
		case isUsed: // a spare directory of the same user
			err = nil
		case err == nil && a.Launch.Uid == 0:
			err = errors.Join(os.Chmod(a.Dir, 0o700), os.Chmod(dir, mode))
		}
		if err != nil {
			return err
		}
	}
	for _, mount := range a.MountNamespace.Mounts {
		if slices.Contains(m.sources, mount.Source) {
			copySELinuxLabel(mount.Target, mount.Source)
		}
	}
	return nil
}

// copySELinuxLabel lets confined programs use a private directory like the one that it replaces, as sshd does for a forwarded
// agent. Most hosts have no labels, and jobs run without them.
func copySELinuxLabel(from, to string) {
	const attribute = "security.selinux"
	var label [256]byte
	if size, err := unix.Getxattr(from, attribute, label[:]); err == nil {
		_ = unix.Lsetxattr(to, attribute, label[:size], 0)
	}
}

// Teardown implements hook.Hook. It delivers or sets aside the files that the job has left. The rest is removed with
// hook.Attempt.Dir, and the shepherd drops the namespaces when the attempt is released.
func (m *mounts) Teardown(ctx context.Context) error {
	p, a := m.provider, m.attempt
	keep := time.Duration(a.Launch.Scratch.KeepLeftoversS) * time.Second
	if keep == 0 {
		return nil
	}
	filled, isEmpty, err := inspectSources(a.Dir)
	if !isEmpty { // most jobs leave nothing
		a.TeardownNotice = m.describeStrays(m.deliver(ctx, m.isOwnOnNode))
		filled, isEmpty, err = inspectSources(a.Dir)
	}
	switch {
	case err != nil:
		return fmt.Errorf("look for temporary files in %s: %w", a.Dir, err)
	case isEmpty && a.ScratchDir == "":
		p.spares.put(a.Dir, a.Launch.Uid)
		return nil
	case len(filled) > 0:
		m.leftovers = new(pb.Leftovers)
		err = setAside(a.Dir, filled, time.Now().Add(keep))
		p.evictLeftovers(ctx, []string{filepath.Dir(a.Dir)}) // now, so that the next job has room and the report is true
	}
	if until, ok := leftUntil(a.Dir + leftSuffix); ok { // also if an earlier noded process has set them aside
		m.leftovers = &pb.Leftovers{Dir: a.Dir + leftSuffix, KeptUntilMs: until.UnixMilli()}
	}
	return err
}

// DescribeRelease implements hook.ReleaseReporter.
func (m *mounts) DescribeRelease(r *pb.Report) { r.Leftovers = m.leftovers }
