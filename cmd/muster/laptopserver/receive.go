package laptopserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api/laptop"
	"muster/internal/atomicfile"
	"muster/internal/codesnap"
	"muster/internal/sharedpath"
)

// arrival is a change whose content has arrived.
type arrival struct {
	laptop.Change
	staged string  // the new file; "" if the change has no content
	found  current // what it would replace
	isKept bool    // the cluster's file stays as it is
}

// receive reads the rest of the message, and applies all changes unless one would overwrite an edit. It leaves the
// project locked.
func (p *project) receive(ctx context.Context, send *laptop.Send, message *laptop.Reader) (*laptop.Reply, error) {
	if err := sharedpath.MkdirAll(p.path(stateDir), 0o700); err != nil {
		return nil, fmt.Errorf("create the project's folder: %w", err)
	}
	if err := p.load(send.TakeOver); err != nil { // before the upload, which is in vain otherwise
		return nil, err
	}
	staging, err := os.MkdirTemp(p.path(stateDir), "arriving-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(staging)
	arrivals := make([]arrival, len(send.Changes))
	for i, change := range send.Changes {
		arrivals[i].Change = change
		if err := arrivals[i].stage(filepath.Join(staging, strconv.Itoa(i)), message); err != nil {
			return nil, fmt.Errorf("receive %s: %w", change.Path, err)
		}
	}
	if err := message.Close(); err != nil {
		return nil, err
	}
	if err := p.lock(); err != nil {
		return nil, fmt.Errorf("lock %s: %w", p.root, err)
	}
	p.record = record{}
	if err := p.load(send.TakeOver); err != nil {
		return nil, err
	}
	if p.record.Files.Digest() != send.Base {
		return &laptop.Reply{IsStale: true, Files: p.record.Files}, nil
	}
	reply, err := p.check(send, arrivals)
	if err == nil && !reply.IsStale && len(reply.Conflicts) == 0 {
		reply.IsApplied = true
		reply.IsNewCopy = p.isNew
		if err = p.apply(arrivals); err == nil {
			err = p.writeOrigin(ctx, send, reply)
		}
	}
	return reply, errors.Join(err, p.save()) // also what was applied before a failure
}

func (a *arrival) stage(path string, message *laptop.Reader) error {
	if !fs.ValidPath(a.Path) || a.Path == "." || strings.HasPrefix(a.Path, codesnap.OriginFile) {
		return errors.New("the project cannot have a file of that name")
	}
	if !a.HasContent() {
		return nil
	}
	a.staged = path
	hash, err := create(path, a.File, message.Content())
	if err == nil && hash != a.File.Hash {
		return errors.New("it has changed while it was sent; run the command again")
	}
	return err
}

// create makes a file or link, and returns the hash of its content.
func create(path string, f laptop.File, content io.Reader) (string, error) {
	if f.IsLink {
		var target strings.Builder
		hash, err := laptop.Hash(&target, io.LimitReader(content, syscall.PathMax))
		if err != nil {
			return "", err
		}
		return hash, os.Symlink(target.String(), path)
	}
	mode := fs.FileMode(0o666)
	if f.IsExecutable {
		mode = 0o777
	}
	file, err := sharedpath.OpenFile(path, os.O_EXCL, mode)
	if err != nil {
		return "", err
	}
	hash, err := laptop.Hash(file, content)
	return hash, errors.Join(err, file.Close())
}

// check compares the project with its record. It forgets the files that must be sent again, which makes the request stale.
func (p *project) check(send *laptop.Send, arrivals []arrival) (reply *laptop.Reply, err error) {
	reply = new(laptop.Reply)
	isChanged := map[string]bool{}
	for i := range arrivals {
		a := &arrivals[i]
		isChanged[a.Path] = true
		if a.KeepsFile {
			a.isKept = true
			continue
		}
		if a.found, err = p.examine(a.Path); err != nil {
			return nil, err
		}
		sent := p.record.Files[a.Path]
		isKnown := a.found.hash == "" || a.found.is(sent) || a.found.is(a.File) || a.found.hash == a.Pulled
		switch {
		case a.staged == "" && (sent.IsData || sent.Hash == ""):
			a.isKept = true
		case isKnown, send.Force && laptop.IsBelow(a.Path, send.Named):
		case a.Pulled != "" && a.File.Hash == a.Pulled: // the laptop only has an earlier edit of the cluster
			a.isKept = true
			reply.Edited = append(reply.Edited, a.Path)
		default:
			reply.Conflicts = append(reply.Conflicts, a.Path)
		}
	}
	for name, sent := range p.record.Files {
		isNamed := laptop.IsBelow(name, send.Named)
		if isChanged[name] || sent.IsData && !isNamed {
			continue
		}
		switch found, err := p.examine(name); {
		case err != nil:
			return nil, err
		case found.is(sent):
		case found.hash == "", send.Force && isNamed:
			p.note(laptop.Change{Path: name})
			reply.IsStale = true
		default:
			reply.Edited = append(reply.Edited, name)
		}
	}
	if reply.IsStale {
		return &laptop.Reply{IsStale: true, Files: p.record.Files}, nil
	}
	slices.Sort(reply.Edited)
	return reply, nil
}

func (p *project) note(c laptop.Change) {
	p.record.Files.Apply(c)
	delete(p.record.Stamps, c.Path)
}

func (p *project) apply(arrivals []arrival) error {
	for _, isDeletion := range []bool{true, false} { // a file may take the place of a directory, and the reverse
		for i := range arrivals {
			if a := &arrivals[i]; isDeletion == (a.staged == "") {
				if err := p.install(a); err != nil {
					return fmt.Errorf("update %s: %w", p.path(a.Path), err)
				}
				p.note(a.Change)
			}
		}
	}
	return sharedpath.MkdirAll(p.path(p.Subdir), 0o777)
}

// writeOrigin tells snapshots which files are code, and how they relate to the laptop's commit.
func (p *project) writeOrigin(ctx context.Context, send *laptop.Send, reply *laptop.Reply) error {
	code := slices.DeleteFunc(slices.Sorted(maps.Keys(p.record.Files)), func(name string) bool { return p.record.Files[name].IsData })
	origin := codesnap.Origin{Commit: send.Commit, HasEdits: send.HasEdits, Files: code}
	if err := codesnap.WriteOrigin(p.root, origin); err != nil {
		return err
	}
	hasOtherCode := p.findAdded(ctx, reply)
	if origin.HasEdits || !hasOtherCode && len(reply.Edited) == 0 {
		return nil
	}
	origin.HasEdits = true
	return codesnap.WriteOrigin(p.root, origin)
}

// findAdded notes the files that a snapshot would take, although the laptop has not sent them. hasOtherCode also
// counts those that it has sent as data. A failure must not keep the user from the commands that would repair it.
func (p *project) findAdded(ctx context.Context, reply *laptop.Reply) (hasOtherCode bool) {
	if !codesnap.IsProject(p.root) { // nothing has been sent
		return false
	}
	selection, err := codesnap.Select(ctx, p.root)
	if err != nil {
		reply.AddedProblem = err.Error()
		return false
	}
	for _, file := range selection.Files {
		sent, wasSent := p.record.Files[file.Path]
		hasOtherCode = hasOtherCode || !wasSent || sent.IsData
		if !wasSent {
			reply.Added = append(reply.Added, laptop.Listed{Path: strings.ToValidUTF8(file.Path, "?"), Size: file.Size, Modified: file.ModTime})
		}
	}
	return hasOtherCode
}

func (p *project) install(a *arrival) error {
	if a.isKept {
		return nil
	}
	target := p.path(a.Path)
	info, err := lstat(target)
	switch {
	case err != nil:
		return err
	case info != nil && stampOf(info) != a.found.stamp:
		return errors.New("it is being edited on the cluster; run the command again")
	case info == nil && a.staged == "":
		return nil
	case a.staged == "":
		err := os.Remove(target)
		for dir := path.Dir(a.Path); dir != "." && syscall.Rmdir(p.path(dir)) == nil; {
			dir = path.Dir(dir)
		}
		return err
	case info != nil && a.found.is(a.File) && (a.File.IsLink || a.File.IsExecutable == (info.Mode()&0o100 != 0)):
		return nil // an open notebook would report that it has changed
	}
	if err := sharedpath.MkdirAll(filepath.Dir(target), 0o777); err != nil {
		return err
	}
	if err = os.Rename(a.staged, target); errors.Is(err, syscall.EXDEV) && !a.File.IsLink { // the directory links to another file system
		return copyFile(a.staged, target)
	}
	return err
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	return atomicfile.Stream(to, info.Mode(), func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	})
}
