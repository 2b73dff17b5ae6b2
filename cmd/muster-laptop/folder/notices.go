package folder

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"muster/api/laptop"
	"muster/internal/codesnap"
)

// Notices are the differences between the folder and its copy that remain after a Send.
type Notices struct {
	// Outdated has the data that has changed since it was sent. A job would silently read the old version, so a file is
	// listed every time. One that was never pushed and is now ignored is usually a result, and is listed once for each change.
	Outdated []string

	Omitted   []codesnap.Omission // what the cluster does not have, if it is new or has changed since the last notice
	Unfetched []string            // code that was made on the cluster since the last notice
}

// notices compares the folder with what was sent, and remembers what the user is told.
func (f *Folder) notices(omitted []codesnap.Omission, files map[string]local, added []laptop.Listed) (n Notices) {
	before := f.memory.Told
	f.memory.Told = map[string]string{}
	isNews := func(key, state string) bool {
		f.memory.Told[key] = state
		return before[key] != state
	}
	omitted = append(omitted, f.newInPushedFolders(files)...)
	slices.SortStableFunc(omitted, func(a, b codesnap.Omission) int { return strings.Compare(a.Path, b.Path) })
	omitted = slices.CompactFunc(omitted, func(a, b codesnap.Omission) bool { return a.Path == b.Path })
	for _, name := range f.outdated(files) {
		_, isOmitted := slices.BinarySearchFunc(omitted, name, func(o codesnap.Omission, name string) int { return strings.Compare(o.Path, name) })
		if isOmitted || f.wasPushed(name) || isNews(name, f.stamp(name)) {
			n.Outdated = append(n.Outdated, name)
		}
	}
	omitted = slices.DeleteFunc(omitted, func(o codesnap.Omission) bool { return f.isOnCluster(o.Path) })
	const maxStamped = 1000 // a data set that is not ignored may have millions of files, of which the names must do
	stamped := min(len(omitted), maxStamped)
	for _, o := range omitted[:stamped] {
		if isNews(o.Path, f.stamp(o.Path)) {
			n.Omitted = append(n.Omitted, o)
		}
	}
	names := sha256.New()
	for _, o := range omitted[stamped:] {
		fmt.Fprintf(names, "%s\x00", o.Path)
	}
	if isNews(".", fmt.Sprintf("%x", names.Sum(nil))) {
		n.Omitted = append(n.Omitted, omitted[stamped:]...)
	}
	for _, name := range f.unfetched(added) {
		if isNews("/"+name, "added") { // no path of the laptop begins with a slash
			n.Unfetched = append(n.Unfetched, name)
		}
	}
	return n
}

// stamp returns a text that changes with the file.
func (f *Folder) stamp(name string) string {
	info, err := os.Lstat(f.path(name))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(info.Size(), info.ModTime().UnixNano())
}

func (f *Folder) isOnCluster(name string) bool {
	_, wasSent := f.memory.Sent[name]
	_, wasPulled := f.memory.Pulled[name]
	return wasSent || wasPulled
}

// wasPushed reports whether muster push has named a file or one of its parents.
func (f *Folder) wasPushed(name string) bool {
	return f.memory.Pushed[name] || name != "." && f.wasPushed(path.Dir(name))
}

// outdated returns the data of which the laptop may have a newer version than it has last sent or fetched.
func (f *Folder) outdated(files map[string]local) (names []string) {
	for name, sent := range f.memory.Sent {
		if _, isCurrent := files[name]; isCurrent || !sent.IsData {
			continue
		}
		info, err := os.Lstat(f.path(name))
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode().Type()&^fs.ModeSymlink != 0 {
			continue
		}
		var version laptop.File
		if err == nil {
			version, err = f.version(describe(name, info))
		}
		if err != nil || version.Hash != sent.Hash && version.Hash != f.memory.Pulled[name].Hash {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// newInPushedFolders returns the files that have joined a pushed folder. A Selection lacks those that are ignored.
func (f *Folder) newInPushedFolders(files map[string]local) (omitted []codesnap.Omission) {
	for top := range f.memory.Pushed {
		fs.WalkDir(os.DirFS(f.Folder), top, func(name string, entry fs.DirEntry, err error) error { // errors become omissions
			switch _, isCode := files[name]; {
			case errors.Is(err, fs.ErrNotExist):
			case err != nil:
				omitted = append(omitted, codesnap.Omission{Path: name, Why: codesnap.Unreadable, Err: err})
			case entry.IsDir() && (entry.Name() == ".git" || name != top && codesnap.IsEnvironment(f.path(name))):
				return fs.SkipDir
			case !entry.IsDir() && entry.Name() != ".git" && !isCode && !f.isOnCluster(name):
				omitted = append(omitted, codesnap.Omission{Path: name, Why: codesnap.NotSource})
			}
			return nil
		})
	}
	return omitted
}

// unfetched returns the files of a Reply's Added that were not pulled as they are now.
func (f *Folder) unfetched(added []laptop.Listed) (names []string) {
	for _, listed := range added {
		if last, wasPulled := f.memory.Pulled[listed.Path]; !wasPulled || last.Size != listed.Size || last.Modified != listed.Modified {
			names = append(names, listed.Path)
		}
	}
	return names
}
