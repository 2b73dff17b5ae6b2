package folder

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"muster/api/laptop"
	"muster/internal/codesnap"
)

// ErrLost means that the channel has ended before the login host has answered.
var ErrLost = errors.New("the connection was lost")

// Channel is a command's channel. In reads from it.
type Channel struct {
	In  *bufio.Reader
	Out io.Writer
}

// channelWriter tells the failures of a channel from those of a file.
type channelWriter struct{ io.Writer }

func (w channelWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	if err != nil {
		err = ErrLost
	}
	return n, err
}

// Exchange sends a request, followed by whatever addContents writes, and returns the reply. A Problem becomes the error.
func (c Channel) Exchange(request *laptop.Request, addContents func(*laptop.Writer) error) (*laptop.Reply, error) {
	message := laptop.NewWriter(channelWriter{c.Out})
	err := message.Value(request)
	if err == nil && addContents != nil {
		err = addContents(message)
	}
	if err == nil {
		err = message.Close()
	}
	if err != nil && !errors.Is(err, ErrLost) { // a refusal also closes the channel, but leaves a reply
		return nil, err
	}
	reply := new(laptop.Reply)
	if err := laptop.ReadMessage(c.In, reply); err != nil {
		return nil, readFailure(err)
	}
	if reply.Problem != "" {
		return nil, errors.New(reply.Problem)
	}
	return reply, nil
}

func readFailure(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrLost
	}
	return err
}

// Sent is the result of Send.
type Sent struct {
	*laptop.Reply
	Changes   int // with the deletions
	Deletions int
	Retired   []string // what is no longer code, and stays on the cluster
	Notices
}

// Send completes request.Send with the folder's changes, and sends the request. It repeats that only if the cluster has
// answered that it did nothing, because it has other files than the laptop remembers.
func (f *Folder) Send(ctx context.Context, channel Channel, request *laptop.Request) (*Sent, error) {
	if err := f.loadMemory(); err != nil {
		return nil, err
	}
	selection, err := codesnap.Select(ctx, f.Folder)
	if err != nil {
		return nil, err
	}
	send := request.Send
	send.Commit = selection.Commit
	send.HasEdits = selection.HasEdits
	request.Project = &f.Project
	files, err := f.collect(selection, send.Named)
	if err != nil {
		return nil, err
	}
	const maxTries = 4
	for range maxTries {
		send.Base = f.memory.Sent.Digest()
		send.Changes = f.changes(files, send.Named)
		reply, err := channel.Exchange(request, func(w *laptop.Writer) error { return f.writeContents(w, send.Changes, files) })
		if err != nil {
			return nil, err
		}
		if !reply.IsStale {
			sent := summarize(send.Changes, reply)
			if reply.IsApplied {
				f.remember(send)
				sent.Notices = f.notices(selection.Omitted, files, reply.Added)
			}
			f.pruneHashes(files)
			return sent, f.save()
		}
		if len(reply.Files) == 0 { // the copy is gone, and with it what was pulled from it
			clear(f.memory.Pulled)
		}
		clear(f.memory.Sent)
		maps.Copy(f.memory.Sent, reply.Files)
	}
	return nil, fmt.Errorf("the files in %s keep changing; run the command again", f.Copy())
}

func summarize(changes []laptop.Change, reply *laptop.Reply) *Sent {
	sent := &Sent{Reply: reply}
	for _, change := range changes {
		if change.KeepsFile {
			sent.Retired = append(sent.Retired, change.Path)
			continue
		}
		sent.Changes++
		if !change.HasContent() {
			sent.Deletions++
		}
	}
	return sent
}

// local is a file that the cluster should have.
type local struct {
	version laptop.File
	mode    fs.FileMode
}

// collect returns the code and the named files. It adds unreadable code to the selection's Omitted.
func (f *Folder) collect(selection *codesnap.Selection, named []string) (map[string]local, error) {
	files := map[string]local{}
	for _, file := range selection.Files {
		if version, err := f.version(file); err == nil {
			files[file.Path] = local{version, file.Mode}
		} else {
			selection.Omitted = append(selection.Omitted, codesnap.Omission{Path: file.Path, Why: codesnap.Unreadable, Err: err})
		}
	}
	for _, top := range named {
		err := fs.WalkDir(os.DirFS(f.Folder), top, func(name string, entry fs.DirEntry, err error) error {
			switch _, isCode := files[name]; {
			case err != nil:
				return err
			case entry.IsDir() && entry.Name() == ".git":
				return fs.SkipDir
			case isCode, entry.IsDir(), entry.Name() == ".git":
				return nil
			case entry.Type()&^fs.ModeSymlink != 0:
				return fmt.Errorf("%s is not a regular file", name)
			}
			info, err := entry.Info()
			if err != nil {
				return err
			}
			version, err := f.version(describe(name, info))
			version.IsData = true
			files[name] = local{version, info.Mode()}
			return err
		})
		_, wasSent := f.memory.Sent[top]
		if err != nil && !(wasSent && errors.Is(err, fs.ErrNotExist)) { // a deletion can be named too
			return nil, fmt.Errorf("cannot push %s: %w", f.Relative(top), err)
		}
	}
	return files, nil
}

func (f *Folder) changes(files map[string]local, named []string) []laptop.Change {
	var changes []laptop.Change
	for _, name := range slices.Sorted(maps.Keys(files)) {
		version := files[name].version
		sent, wasSent := f.memory.Sent[name]
		pulledHash := f.memory.Pulled[name].Hash
		// A result can look like code. It stays the cluster's file, which jobs may rewrite, until it is edited here.
		isResult := (!wasSent || sent.IsData) && pulledHash == version.Hash && !laptop.IsBelow(name, named)
		hasUndonePull := pulledHash != "" && pulledHash != version.Hash
		if (version != sent || hasUndonePull) && !isResult {
			changes = append(changes, laptop.Change{Path: name, File: version, Pulled: pulledHash})
		}
	}
	present := &listings{folder: f, dirs: map[string]listing{}}
	for _, name := range slices.Sorted(maps.Keys(f.memory.Sent)) {
		sent := f.memory.Sent[name]
		switch _, isCode := files[name]; {
		case isCode, sent.IsData:
		case present.mayHave(name, false):
			sent.IsData = true
			changes = append(changes, laptop.Change{Path: name, File: sent, KeepsFile: true})
		default:
			changes = append(changes, laptop.Change{Path: name, Pulled: f.memory.Pulled[name].Hash})
		}
	}
	return changes
}

// listings finds files by their exact paths. Lstat would also find one that was renamed to another case on macOS, or
// whose directory has become a link.
type listings struct {
	folder *Folder
	dirs   map[string]listing
}

type listing struct {
	entries []fs.DirEntry
	err     error
}

// mayHave reports false only if the file or directory is certainly gone.
func (l *listings) mayHave(name string, isDir bool) bool {
	dir := path.Dir(name)
	if dir != "." && !l.mayHave(dir, true) {
		return false
	}
	list, isRead := l.dirs[dir]
	if !isRead {
		list.entries, list.err = os.ReadDir(l.folder.path(dir))
		l.dirs[dir] = list
	}
	i, found := slices.BinarySearchFunc(list.entries, path.Base(name), func(e fs.DirEntry, base string) int { return strings.Compare(e.Name(), base) })
	return list.err != nil || found && list.entries[i].IsDir() == isDir
}

func (f *Folder) writeContents(w *laptop.Writer, changes []laptop.Change, files map[string]local) error {
	for _, change := range changes {
		if !change.HasContent() {
			continue
		}
		version, err := f.read(w, change.Path, files[change.Path].mode)
		if err != nil {
			return err
		}
		if version.Hash != change.File.Hash {
			delete(f.memory.Hashes, change.Path)
			return errors.Join(fmt.Errorf("%s has changed while it was sent; run the command again", f.Relative(change.Path)), f.save())
		}
		if err := w.EndContent(); err != nil {
			return err
		}
	}
	return nil
}

// remember notes a Send that was applied.
func (f *Folder) remember(send *laptop.Send) {
	for _, change := range send.Changes {
		f.memory.Sent.Apply(change)
		if !change.KeepsFile && change.File.Hash != change.Pulled {
			delete(f.memory.Pulled, change.Path)
		}
	}
	for _, name := range send.Named {
		f.memory.Pushed[name] = true
	}
}

func (f *Folder) pruneHashes(files map[string]local) {
	maps.DeleteFunc(f.memory.Hashes, func(name string, _ hashed) bool {
		_, exists := files[name]
		_, wasPulled := f.memory.Pulled[name]
		return !exists && !wasPulled && !f.memory.Sent[name].IsData
	})
}
