package hostio

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// Recording holds everything that was read from a host. It can be encoded as JSON.
type Recording struct {
	Files    map[string]Content  `json:"files"`
	Dirs     map[string][]string `json:"directories"`
	Links    map[string]string   `json:"links"`
	Existing map[string]bool     `json:"existing"` // names that were only tested for existence
	Commands map[string]Output   `json:"commands"` // by command line
}

// Output is the result of a tool.
type Output struct {
	Stdout Content `json:"stdout"`
	Error  string  `json:"error,omitempty"`
}

// Content is the content of a file. In JSON, it is a string if it is text, and otherwise {"base64": STRING}.
type Content []byte

type binaryContent struct {
	Base64 []byte `json:"base64"`
}

// MarshalJSON implements json.Marshaler.
func (c Content) MarshalJSON() ([]byte, error) {
	if utf8.Valid(c) {
		return json.Marshal(string(c))
	}
	return json.Marshal(binaryContent{c})
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *Content) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) == nil {
		*c = Content(text)
		return nil
	}
	var binary binaryContent
	err := json.Unmarshal(data, &binary)
	*c = binary.Base64
	return err
}

// Record returns a host that reads from h, and adds the results to the returned Recording. The host cannot run a tool
// with input. The Recording must not be used while the host is.
func Record(h Host) (Host, *Recording) {
	r := &Recording{
		Files: map[string]Content{}, Dirs: map[string][]string{}, Links: map[string]string{},
		Existing: map[string]bool{}, Commands: map[string]Output{},
	}
	return (&player{recording: r, source: &h}).host(), r
}

// Replay returns a host that answers as the recorded one did. Anything that was not recorded does not exist.
func (r *Recording) Replay() Host { return (&player{recording: r}).host() }

// player answers from a Recording. If it has a source, it first records the source's answer, so that a host that is
// being recorded behaves exactly like its replay.
type player struct {
	source *Host // nil for a replay

	mu        sync.Mutex
	recording *Recording
}

func (p *player) host() Host {
	refuse := func(context.Context, string, string, ...string) ([]byte, error) { return nil, errors.ErrUnsupported }
	return Host{FS: p, Run: p.run, RunWithInput: refuse}
}

// play returns the entry of table for name. The first time, it gets the entry from the source with read.
func play[T any](p *player, table map[string]T, name string, read func() (T, error)) (T, error) {
	p.mu.Lock()
	value, ok := table[name]
	p.mu.Unlock()
	if ok {
		return value, nil
	}
	if p.source != nil {
		if value, err := read(); err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			table[name] = value
			return value, nil
		}
	}
	return value, fmt.Errorf("%s: %w", name, fs.ErrNotExist)
}

func (p *player) run(ctx context.Context, tool string, args ...string) ([]byte, error) {
	line := strings.Join(append([]string{tool}, args...), " ")
	output, err := play(p, p.recording.Commands, line, func() (Output, error) {
		stdout, err := p.source.Run(ctx, tool, args...)
		if err != nil {
			return Output{Stdout: stdout, Error: err.Error()}, nil
		}
		return Output{Stdout: stdout}, nil
	})
	if output.Error != "" {
		err = errors.New(output.Error)
	}
	return output.Stdout, err
}

// ReadFile implements fs.ReadFileFS.
func (p *player) ReadFile(name string) ([]byte, error) {
	content, err := play(p, p.recording.Files, name, func() (Content, error) { return fs.ReadFile(p.source.FS, name) })
	return bytes.Clone(content), err
}

// ReadDir implements fs.ReadDirFS. The entries have only names.
func (p *player) ReadDir(name string) ([]fs.DirEntry, error) {
	names, err := play(p, p.recording.Dirs, name, func() (names []string, err error) {
		entries, err := fs.ReadDir(p.source.FS, name)
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		return names, err
	})
	var entries []fs.DirEntry
	for _, name := range names {
		entries = append(entries, fs.FileInfoToDirEntry(namedFile(name)))
	}
	return entries, err
}

// ReadLink implements fs.ReadLinkFS.
func (p *player) ReadLink(name string) (string, error) {
	return play(p, p.recording.Links, name, func() (string, error) { return fs.ReadLink(p.source.FS, name) })
}

// Lstat implements fs.ReadLinkFS. It follows links.
func (p *player) Lstat(name string) (fs.FileInfo, error) { return fs.Stat(p, name) }

// Open implements fs.FS. The file only shows that it exists; its content comes from ReadFile.
func (p *player) Open(name string) (fs.File, error) {
	_, err := play(p, p.recording.Existing, name, func() (bool, error) {
		_, err := fs.Stat(p.source.FS, name)
		return true, err
	})
	if err != nil {
		return nil, err
	}
	return namedFile(path.Base(name)), nil
}

// namedFile is an fs.File and an fs.FileInfo that has nothing but a name.
type namedFile string

func (f namedFile) Stat() (fs.FileInfo, error) { return f, nil }
func (namedFile) Read([]byte) (int, error)     { return 0, errors.ErrUnsupported }
func (namedFile) Close() error                 { return nil }
func (f namedFile) Name() string               { return string(f) }
func (namedFile) Size() int64                  { return 0 }
func (namedFile) Mode() fs.FileMode            { return fs.ModeIrregular }
func (namedFile) ModTime() time.Time           { return time.Time{} }
func (namedFile) IsDir() bool                  { return false }
func (namedFile) Sys() any                     { return nil }
