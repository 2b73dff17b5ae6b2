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
	"slices"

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
	Changes int
	Omitted []codesnap.Omission // what is neither ignored, nor on the cluster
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
			return &Sent{Reply: reply, Changes: len(send.Changes), Omitted: f.missing(selection.Omitted, files)}, f.remember(send, reply, files)
		}
		if len(reply.Files) == 0 { // the copy is gone, and with it what was pulled from it
			clear(f.memory.Pulled)
		}
		clear(f.memory.Sent)
		maps.Copy(f.memory.Sent, reply.Files)
	}
	return nil, fmt.Errorf("the files in %s keep changing; run the command again", f.Copy())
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
	for _, name := range slices.Sorted(maps.Keys(f.memory.Sent)) {
		if _, exists := files[name]; !exists && !f.memory.Sent[name].IsData {
			changes = append(changes, laptop.Change{Path: name, Pulled: f.memory.Pulled[name].Hash})
		}
	}
	return changes
}

func (f *Folder) writeContents(w *laptop.Writer, changes []laptop.Change, files map[string]local) error {
	for _, change := range changes {
		if change.File.Hash == "" {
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

// missing returns the omissions that were neither pulled, nor pushed as they are now.
func (f *Folder) missing(omitted []codesnap.Omission, files map[string]local) []codesnap.Omission {
	return slices.DeleteFunc(omitted, func(o codesnap.Omission) bool {
		_, isSent := files[o.Path]
		_, wasPulled := f.memory.Pulled[o.Path]
		return isSent || wasPulled || f.isPushed(o.Path)
	})
}

func (f *Folder) isPushed(name string) bool {
	sent := f.memory.Sent[name]
	if !sent.IsData {
		return false
	}
	info, err := os.Lstat(f.path(name))
	if err != nil {
		return false
	}
	version, err := f.version(describe(name, info))
	return err == nil && version.Hash == sent.Hash
}

func (f *Folder) remember(send *laptop.Send, reply *laptop.Reply, files map[string]local) error {
	if reply.IsApplied {
		for _, change := range send.Changes {
			f.memory.Sent.Apply(change)
			if change.File.Hash != change.Pulled {
				delete(f.memory.Pulled, change.Path)
			}
		}
	}
	maps.DeleteFunc(f.memory.Hashes, func(name string, _ hashed) bool {
		_, exists := files[name]
		_, wasPulled := f.memory.Pulled[name]
		return !exists && !wasPulled && !f.memory.Sent[name].IsData
	})
	return f.save()
}
