package launcher

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"muster/internal/dirtree"
	"muster/noded/shepherd"
)

// A private directory hides the node's, where the user may have things that the job needs: its working directory, or the
// socket of an SSH agent. Each launch therefore mounts the user's files that it refers to at their usual paths. What the
// job has already is never covered.
//
// The paths come from the user. They are looked up with the user's identity, one component at a time and without following
// links. Root only creates a mount point in the job's directory, and mounts one descriptor on another.

const (
	// maxWishes bounds the paths that one launch looks up, and maxListed the names that it reads from the node's directory.
	maxWishes = 256
	maxListed = 10000
	// maxScriptBytes bounds the part of a batch script that is searched for paths.
	maxScriptBytes = 256 << 10
	// maxTicketCacheBytes is far more than Kerberos needs.
	maxTicketCacheBytes = 4 << 20
	// defaultMPSDir holds the sockets of CUDA's Multi-Process Service, unless a variable names another directory.
	defaultMPSDir = "/tmp/nvidia-mps"
)

// errNotOwn means that a path leads through something of another user.
var errNotOwn = errors.New("it belongs to another user")

// wish is a path below a private directory that a process may need.
type wish struct {
	mount int    // index in MountNamespace.Mounts
	rest  string // relative to the mount point
	// mayBeOpen accepts a directory of root to which all users can write. Other users' leftovers may be there.
	mayBeOpen bool
}

// wishList collects the wishes of one launch.
type wishList struct {
	mounts []shepherd.Mount
	wishes []wish
}

func (l *wishList) add(path string, mayBeOpen bool) {
	for i := range l.mounts {
		rest, ok := l.mounts[i].Below(path)
		if w := (wish{i, rest, mayBeOpen}); ok && rest != "" && len(l.wishes) < maxWishes && !slices.Contains(l.wishes, w) {
			l.wishes = append(l.wishes, w)
		}
	}
}

// addVariables adds the paths in the values of an environment, which may be lists such as PATH.
func (l *wishList) addVariables(env []byte) {
	for entry := range bytes.SplitSeq(env, []byte{0}) {
		name, value, _ := bytes.Cut(entry, []byte("="))
		if bytes.IndexByte(value, '/') < 0 || string(name) == "OLDPWD" { // that is only where the user's shell has been
			continue
		}
		for word := range strings.FieldsFuncSeq(string(value), func(r rune) bool { return r == ':' || r == ',' }) {
			if word[0] == '/' {
				l.add(word, false)
			}
		}
	}
}

// addEntries adds those entries of the node's directory dir, if it is hidden, that belong to uid and match.
func (l *wishList) addEntries(hidden openDirs, dir string, uid uint32, match func(name string) bool) {
	i := slices.IndexFunc(l.mounts, func(m shepherd.Mount) bool {
		rest, ok := m.Below(dir)
		return ok && rest == ""
	})
	if i < 0 {
		return
	}
	fd, err := unix.Openat(hidden[i], ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	f := os.NewFile(uintptr(fd), dir)
	defer f.Close()
	names, _ := f.Readdirnames(maxListed) // what cannot be read is not shown
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !match(name) }) {
		if stat, err := dirtree.StatAt(fd, name); err == nil && stat.Uid == uid {
			l.add(filepath.Join(dir, name), false)
		}
	}
}

// addIfOwn adds the topmost entry of a path if that belongs to uid. A script that happens to use the name of one of root's
// files must still be able to write its own.
func (l *wishList) addIfOwn(hidden openDirs, path string, uid uint32) {
	for i, m := range l.mounts {
		rest, _ := m.Below(path)
		if first, _, _ := strings.Cut(rest, "/"); first != "" {
			if stat, err := dirtree.StatAt(hidden[i], first); err == nil && stat.Uid == uid {
				l.add(filepath.Join(m.Target, first), false)
			}
		}
	}
}

// addPythonModules adds the user's modules and packages beside those of the programs that lie directly in one of the node's
// directories.
func (l *wishList) addPythonModules(hidden openDirs, programs []string, uid uint32) {
	for i, m := range l.mounts {
		hasProgram := slices.ContainsFunc(programs, func(path string) bool {
			name, ok := m.Below(path)
			if !ok || strings.Contains(name, "/") || filepath.Ext(name) != ".py" {
				return false
			}
			stat, err := dirtree.StatAt(hidden[i], name)
			return err == nil && stat.Uid == uid
		})
		if !hasProgram {
			continue
		}
		l.addEntries(hidden, m.Target, uid, func(name string) bool {
			if ext := filepath.Ext(name); ext == ".py" || ext == ".so" || name == "__pycache__" {
				return true
			}
			fd, err := unix.Openat(hidden[i], name, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
			if err != nil {
				return false
			}
			defer unix.Close(fd)
			_, err = dirtree.StatAt(fd, "__init__.py")
			return err == nil
		})
	}
}

// scriptText returns the beginning of the batch script that s runs, possibly through wrappers, with the user's name in place
// of $USER. It is "" for other processes. The thread must impersonate the user.
func scriptText(s *shepherd.Spec) string {
	args := argv(s)
	i := slices.IndexFunc(args, func(arg string) bool { return filepath.Base(arg) == shepherd.ScriptName })
	if i < 0 || s.Key != s.Key.AttemptKey() {
		return ""
	}
	fd, err := pathsOf(s).openStream(args[i], unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK)
	if err != nil {
		return "" // the launch fails for the same reason
	}
	f := os.NewFile(uintptr(fd), args[i])
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, maxScriptBytes))
	user := lookupEnv("USER", stepEnv(s), s.Env)
	return strings.ReplaceAll(strings.ReplaceAll(string(text), "${USER}", user), "$USER", user)
}

// lookupEnv returns the last value of a variable in some environments, or "".
func lookupEnv(name string, envs ...[]byte) (value string) {
	prefix := []byte(name + "=")
	for _, env := range envs {
		for entry := range bytes.SplitSeq(env, []byte{0}) {
			if rest, ok := bytes.CutPrefix(entry, prefix); ok {
				value = string(rest)
			}
		}
	}
	return value
}

func mpsDir(s *shepherd.Spec) string {
	return cmp.Or(lookupEnv("CUDA_MPS_PIPE_DIRECTORY", stepEnv(s), s.Env), defaultMPSDir)
}

// findsMPS reports whether root or the user runs an MPS daemon that the process would use. The thread must be in the node's
// namespace.
func (t *thread) findsMPS(s *shepherd.Spec) bool {
	defer t.resetIdentity()
	if t.impersonate(s) != nil {
		return false // the launch fails for the same reason
	}
	fd, err := openPath(filepath.Join(mpsDir(s), "control"), unix.O_PATH|unix.O_NOFOLLOW)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	stat, err := dirtree.StatAt(fd, "")
	return err == nil && (stat.Uid == 0 || stat.Uid == s.UID)
}

// listWishes returns the paths that a process refers to. The caller must hold ns.mu.
func (ns *namespace) listWishes(s *shepherd.Spec) []wish {
	l := &wishList{mounts: s.MountNamespace.Mounts}
	l.add(s.Dir, true)
	if view := s.MountNamespace.View; view != nil {
		l.add(view.Dir, true)
	}
	for _, path := range s.MountNamespace.Shown {
		l.add(path, true)
	}
	if ns.sharesMPS {
		l.add(mpsDir(s), true)
	}
	for _, path := range []string{s.Stdin, s.Stdout, s.Stderr, s.Path} {
		l.add(path, false)
	}
	args := argv(s)
	for _, arg := range args {
		l.add(arg, false) // as a whole, since it may contain any character
	}
	display := strings.TrimPrefix(lookupEnv("DISPLAY", stepEnv(s), s.Env), "unix")
	if number, isLocal := strings.CutPrefix(display, ":"); isLocal {
		number, _, _ = strings.Cut(number, ".")
		l.add("/tmp/.X11-unix/X"+number, false)
	}
	l.addVariables(stepEnv(s))
	l.addVariables(s.Env)
	uid := strconv.FormatUint(uint64(s.UID), 10)
	if s.Path == "" { // a login, whose environment is not known
		l.addEntries(ns.hidden, "/tmp", s.UID, func(name string) bool { return strings.HasPrefix(name, shepherd.TicketCachePrefix) })
	}
	if !ns.hasShown {
		ns.hasShown = true
		for _, prefix := range []string{shepherd.TicketCachePrefix + "_", "x509up_u", "tmux-"} { // programs find these without a variable
			l.add("/tmp/"+prefix+uid, false)
		}
	}
	named := s.MountNamespace.PathsIn(strings.Join(args, " ") + " " + scriptText(s))
	for _, path := range named {
		l.addIfOwn(ns.hidden, path, s.UID)
	}
	l.addPythonModules(ns.hidden, named, s.UID)
	// A job that was submitted from /tmp itself has its files there. The output of other jobs could crowd them out.
	l.addEntries(ns.hidden, s.Dir, s.UID, func(name string) bool { return !strings.HasPrefix(name, "slurm-") })
	return l.wishes
}

// showOwnFiles makes the user's files that a process refers to visible in the job's private directories. The thread must be in
// the job's namespace and impersonate the user, which it also does afterwards unless there is an error.
func (t *thread) showOwnFiles(s *shepherd.Spec, e *entrance, warn func(text string)) error {
	if !s.MountNamespace.ShowsOwn {
		return nil
	}
	var warnings []string
	defer func() { warn(strings.Join(warnings, "")) }() // without the lock, because a write may block
	ns := e.ns
	ns.mu.Lock() // another task must not find a mount point that has nothing on it yet
	defer ns.mu.Unlock()
	if ns.hidden == nil {
		return nil // the attempt has been released
	}
	for _, w := range ns.listWishes(s) {
		target := s.MountNamespace.Mounts[w.mount].Target
		path := filepath.Join(target, w.rest)
		found, err := findOwn(ns.hidden[w.mount], w, s.UID)
		if err == errNotOwn && path == filepath.Clean(s.Dir) && pathsOf(s).changeDir(path) != nil {
			warnings = append(warnings, fmt.Sprintf("slurmstepd: error: the job has its own %s, and does not see the node's %s: %v\n", target, path, err))
		}
		if err != nil {
			continue
		}
		if found.isTicketCache() {
			err = copyTicketCache(ns.hidden[w.mount], found.parts[0], path)
		} else {
			t.regainRoot()
			err = found.mountBelow(target)
			if err := t.impersonate(s); err != nil {
				unix.Close(found.fd)
				warnings = nil // root must not write to the user's file
				return err
			}
		}
		unix.Close(found.fd)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("slurmstepd: error: cannot show %s in the job's own %s: %v\n", path, target, err))
		}
	}
	if parent := filepath.Dir(lookupEnv("TMPDIR", stepEnv(s), s.Env)); s.MountNamespace.Covers(parent) {
		pathsOf(s).makeDirs(parent) // the node may have it; ensureTempDir reports a failure
	}
	return nil
}

// ownFile is a file or directory in one of the node's directories that a job may see.
type ownFile struct {
	fd    int
	kind  uint16   // of the bits S_IFMT
	parts []string // its path below the node's directory
}

// findOwn opens the first component of a wish that belongs to the user, so that a job also sees what is next to its working
// directory, or else the last one. All components before it must be root's.
func findOwn(hidden int, w wish, uid uint32) (*ownFile, error) {
	parts := strings.Split(w.rest, "/")
	dir := hidden
	for i := 0; ; i++ {
		fd, err := unix.Openat(dir, parts[i], unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if dir != hidden {
			unix.Close(dir)
		}
		if err != nil {
			return nil, err
		}
		stat, err := dirtree.StatAt(fd, "")
		kind := stat.Mode & unix.S_IFMT
		isLast := i == len(parts)-1
		isOpen := stat.Mode&0o002 != 0 && kind != unix.S_IFSOCK
		switch {
		case err != nil:
		case stat.Uid != uid && stat.Uid != 0:
			err = errNotOwn
		case kind == unix.S_IFLNK:
			err = unix.ELOOP
		case stat.Uid == uid, isLast && (!isOpen || w.mayBeOpen):
			return &ownFile{fd: fd, kind: kind, parts: parts[:i+1]}, nil
		case isLast:
			err = errNotOwn
		}
		if err != nil {
			unix.Close(fd)
			return nil, err
		}
		dir = fd
	}
}

func (f *ownFile) isTicketCache() bool {
	return f.kind == unix.S_IFREG && len(f.parts) == 1 && strings.HasPrefix(f.parts[0], shepherd.TicketCachePrefix)
}

// copyTicketCache copies a file from the node's directory to path, with the thread's identity, unless path exists.
func copyTicketCache(hidden int, name, path string) error {
	in, err := unix.Openat(hidden, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	from := os.NewFile(uintptr(in), name)
	defer from.Close()
	to, err := os.OpenFile(filepath.Join(filepath.Dir(path), name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = io.Copy(to, io.LimitReader(from, maxTicketCacheBytes))
	return errors.Join(err, to.Close())
}

// mountBelow mounts the file at its place in the private directory target, unless the job has something there. The thread must
// be root's. The job may change the directory meanwhile, so no path in it is resolved twice.
func (f *ownFile) mountBelow(target string) error {
	unix.Umask(0o022)
	at, err := unix.Open(target, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer func() { unix.Close(at) }()
	for i, part := range f.parts {
		if i < len(f.parts)-1 || f.kind == unix.S_IFDIR {
			err = unix.Mkdirat(at, part, shepherd.PlaceholderMode)
		} else { // not a regular file, which would count as something that the job has left
			err = unix.Mknodat(at, part, unix.S_IFSOCK|shepherd.PlaceholderMode, 0)
		}
		if err != nil && err != unix.EEXIST {
			return err
		}
		next, err := unix.Openat(at, part, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			return err
		}
		unix.Close(at)
		at = next
		if stat, err := dirtree.StatAt(at, ""); err != nil || !shepherd.IsPlaceholder(stat) {
			return nil
		}
	}
	return bind(f.fd, descriptorPath(at))
}

// preferPrivateStreams redirects the standard streams that lie in a file or directory which the job has created in one of its
// private directories. Others there are the node's, so that they outlast the job. The thread must impersonate the user.
func preferPrivateStreams(s *shepherd.Spec) {
	if !s.MountNamespace.ShowsOwn {
		return
	}
	for _, name := range []*string{&s.Stdin, &s.Stdout, &s.Stderr} {
		for _, m := range s.MountNamespace.Mounts {
			rest, ok := m.Below(*name)
			if !ok || m.Source == "" {
				continue
			}
			first, _, _ := strings.Cut(rest, "/")
			if stat, err := dirtree.StatAt(unix.AT_FDCWD, filepath.Join(m.Source, first)); err == nil && stat.Uid == s.UID && !shepherd.IsPlaceholder(stat) {
				*name = filepath.Join(m.Source, rest)
			}
			break
		}
	}
}
