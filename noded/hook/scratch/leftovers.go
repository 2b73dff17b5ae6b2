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
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/internal/dirtree"
	"muster/internal/owneddir"
	"muster/job"
	"muster/noded/shepherd"
)

// These follow the name of an attempt's directory in the names of others beside it.
const (
	// leftSuffix marks the private directories in which the attempt has left files. They stay until the modification time of
	// the marked directory, which belongs to the daemon.
	leftSuffix = ".left"
	// spareSuffix marks the directory itself, after the attempt has left nothing in it.
	spareSuffix = ".spare"
)

// inspectSources returns the names of the private directories in an attempt's directory that hold files. isEmpty reports that
// it holds nothing but empty private directories, as they were created. A missing dir is neither. It removes the user's Kerberos
// tickets, and root's mount points, which the user could not copy.
func inspectSources(dir string) (filled []string, isEmpty bool, err error) {
	err = owneddir.Check(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	parent, err := os.Open(dir)
	if err != nil {
		return nil, false, err
	}
	defer parent.Close()
	names, err := parent.Readdirnames(-1)
	if err != nil {
		return nil, false, err
	}
	isEmpty = true
	for _, name := range names {
		if !strings.HasPrefix(name, sourcePrefix) {
			isEmpty = false
			continue
		}
		source, err := dirtree.OpenSubdir(parent, name)
		if err != nil {
			return nil, false, fmt.Errorf("%s: %w", name, err)
		}
		hasEntries := false
		dirtree.ForEachName(context.Background(), source, func(entry string) {
			isGone := strings.HasPrefix(entry, shepherd.TicketCachePrefix) && unix.Unlinkat(int(source.Fd()), entry, 0) == nil
			hasEntries = hasEntries || !isGone
			if stat, err := dirtree.StatAt(int(source.Fd()), entry); err == nil && shepherd.IsPlaceholder(stat) && !holdsFile(source, entry) {
				removeEntry(filepath.Join(dir, name, entry))
			}
		})
		stat, err := dirtree.StatAt(int(source.Fd()), "")
		isEmpty = isEmpty && !hasEntries && err == nil && fs.FileMode(stat.Mode).Perm() == sourceMode(stat.Uid).Perm()
		if hasEntries && dirtree.HasFile(source) {
			filled = append(filled, name)
		}
		source.Close()
	}
	return filled, isEmpty, nil
}

// setAside moves private directories out of an attempt's directory, to be kept until a time.
func setAside(dir string, names []string, until time.Time) error {
	// The directory is complete before it gets its name, so that it never looks expired, even after a crash.
	work, left := filepath.Join(dir, leftSuffix), dir+leftSuffix
	err := errors.Join(os.MkdirAll(work, 0o700), dirtree.Remove(left)) // the job's ID may have been used before
	for i := 0; i < len(names) && err == nil; i++ {
		from := filepath.Join(dir, names[i])
		if err = os.Chmod(from, 0o700); err == nil { // the job may have opened it to others
			err = os.Rename(from, filepath.Join(work, names[i]))
		}
	}
	if err == nil { // its owner can list it, and so copy it with one command
		err = errors.Join(os.Chmod(work, 0o755), os.Chtimes(work, time.Time{}, until))
	}
	if err == nil {
		err = os.Rename(work, left)
	}
	if err != nil {
		return fmt.Errorf("keep temporary files in %s: %w", left, err)
	}
	return nil
}

// KeepOrphanedFiles sets aside the temporary files of an attempt that is gone, as after a reboot.
func KeepOrphanedFiles(dir string, now time.Time) error {
	filled, _, err := inspectSources(dir)
	if err != nil || len(filled) == 0 {
		return err
	}
	return setAside(dir, filled, now.Add(job.LeftoverRetention))
}

func leftUntil(left string) (time.Time, bool) {
	info, err := os.Lstat(left)
	if err != nil {
		return time.Time{}, false
	}
	return info.ModTime(), true
}

// maxSearchedAttempts bounds the attempts of a job in whose directories LocateOutput looks.
const maxSearchedAttempts = 8

// LocateOutput redirects the paths of a request that the job has created in its private directories, as the shepherd does
// when it opens them. It follows no link of the user.
func (p *Provider) LocateOutput(r *pb.OutputRequest) {
	var sources []string
	for i := range min(r.Attempt+1, maxSearchedAttempts) {
		for _, base := range p.bases() {
			dir := filepath.Dir(job.ScratchDir(base, p.Node, job.ID(r.Job), r.Attempt-i))
			for _, dir := range []string{dir, dir + leftSuffix} {
				entries, _ := listAll(dir) // most do not exist
				sources = append(sources, entries...)
			}
		}
	}
	locate := func(path []byte) []byte {
		for _, source := range sources {
			m := shepherd.Mount{Target: strings.ReplaceAll(filepath.Base(source), sourcePrefix, "/")}
			rest, ok := m.Below(string(path))
			first, _, _ := strings.Cut(rest, "/")
			if !ok || rest == "" {
				continue
			}
			if info, err := os.Lstat(filepath.Join(source, first)); err == nil && info.Mode()&fs.ModeSticky == 0 { // not a mount point
				return []byte(filepath.Join(source, rest))
			}
		}
		return path
	}
	r.Path = locate(r.Path)
	for i, path := range r.Stat {
		r.Stat[i] = locate(path)
	}
}

// keptDir is a directory that stays until a time, if there is room.
type keptDir struct {
	path  string
	until time.Time
}

// listKept returns the directories in parents for which keptUntil returns true, those that expire first at the front.
func listKept(parents []string, keptUntil func(dir string) (time.Time, bool)) (kept []keptDir) {
	for _, parent := range parents {
		dirs, _ := listAll(parent) // the node's readiness check reports a bad directory
		for _, dir := range dirs {
			if until, ok := keptUntil(dir); ok {
				kept = append(kept, keptDir{dir, until})
			}
		}
	}
	slices.SortFunc(kept, func(a, b keptDir) int { return a.until.Compare(b.until) })
	return kept
}

func listLeftovers(parents []string) []keptDir {
	return listKept(parents, func(dir string) (time.Time, bool) {
		if !strings.HasSuffix(dir, leftSuffix) {
			return time.Time{}, false
		}
		return leftUntil(dir)
	})
}

// evictLeftovers removes the oldest temporary files in parents, which are on one disk, while that is short of room.
func (p *Provider) evictLeftovers(ctx context.Context, parents []string) {
	isShort := func() bool {
		d, err := p.statDisk(parents[0])
		return err == nil && d.isShort() && ctx.Err() == nil
	}
	if len(parents) == 0 || !isShort() {
		return
	}
	p.removing.Lock()
	defer p.removing.Unlock()
	for _, left := range listLeftovers(parents) {
		if !isShort() {
			return
		}
		p.Log.Info("removing a job's temporary files early, because the disk is short of room", "dir", left.path)
		p.remove(left.path)
	}
}

func (p *Provider) remove(dir string) {
	if err := owneddir.Remove(dir); err != nil {
		p.Log.Error("failed to remove scratch directory", "dir", dir, "err", err)
	}
}

// RemoveExpired removes the temporary files and the unsaved results that have been kept long enough, and the spare
// directories.
func (p *Provider) RemoveExpired(now time.Time) {
	parents := p.parents()
	spares := listKept(parents, func(dir string) (time.Time, bool) { return now, strings.HasSuffix(dir, spareSuffix) })
	p.spares.forgetAll() // after the listing, so that no job takes one of those
	for _, spare := range spares {
		p.remove(spare.path)
	}
	isLater := func(d keptDir) bool { return now.Before(d.until) }
	leftovers := slices.DeleteFunc(listLeftovers(parents), isLater)
	results := slices.DeleteFunc(listKept(parents, p.UnsavedUntil), isLater)
	for _, d := range results {
		p.Log.Warn("removing results that were never staged out", "dir", d.path)
	}
	for _, d := range slices.Concat(leftovers, results) {
		p.removing.Lock()
		p.remove(d.path)
		p.removing.Unlock()
	}
}

// sparePool holds the directories in which attempts have left nothing, for the next attempts of the same user. Renaming
// one costs a fraction of allocating and freeing the inodes and blocks of three. It is safe for concurrent use.
type sparePool struct {
	mu   sync.Mutex
	dirs map[spareKey][]string
}

type spareKey struct {
	parent string
	uid    uint32
}

// put takes over a directory. If it cannot, the directory stays where it is.
func (p *sparePool) put(dir string, uid uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unix.Rename(dir, dir+spareSuffix) != nil {
		return
	}
	if p.dirs == nil {
		p.dirs = map[spareKey][]string{}
	}
	key := spareKey{filepath.Dir(dir), uid}
	p.dirs[key] = append(p.dirs[key], dir+spareSuffix)
}

// take renames a spare directory to dir, and reports whether it has.
func (p *sparePool) take(dir string, uid uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := spareKey{filepath.Dir(dir), uid}
	dirs := p.dirs[key]
	if len(dirs) == 0 {
		return false
	}
	p.dirs[key] = dirs[1:]
	return unix.Rename(dirs[0], dir) == nil
}

func (p *sparePool) forgetAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dirs = nil
}
