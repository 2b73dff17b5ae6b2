package laptop

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// Project is a folder of the laptop, and its copy on the cluster. All paths in it are relative, with slashes.
type Project struct {
	Dir    string // of the copy; absolute, or relative to the home directory
	Subdir string // in which the command was given
	Laptop string // random, because host names change with the network
	Host   string // the laptop's name, for messages
	Folder string // on the laptop
}

// File is a version of a file. The zero value stands for no file.
type File struct {
	Hash         string `json:",omitzero"` // see Hash
	IsExecutable bool   `json:",omitzero"`
	IsLink       bool   `json:",omitzero"` // its content is its target
	IsData       bool   `json:",omitzero"` // it is not code: it is sent only when named, and never deleted
}

// Manifest has the files that a laptop has sent, by their paths.
type Manifest map[string]File

// Digest identifies the contents of m.
func (m Manifest) Digest() string {
	digest := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(m)) {
		f := m[name]
		fmt.Fprintf(digest, "%s\x00%s %t %t %t\n", name, f.Hash, f.IsExecutable, f.IsLink, f.IsData)
	}
	return hex.EncodeToString(digest.Sum(nil))
}

// Apply updates m.
func (m Manifest) Apply(c Change) {
	if c.File == (File{}) {
		delete(m, c.Path)
	} else {
		m[c.Path] = c.File
	}
}

// Hash copies content to w, and returns its hash.
func Hash(w io.Writer, content io.Reader) (string, error) {
	digest := sha256.New()
	_, err := io.Copy(io.MultiWriter(w, digest), content)
	return hex.EncodeToString(digest.Sum(nil)), err
}

// Send holds the changes of a project. The content of each that has one follows the Request in its message.
type Send struct {
	Base    string // the digest of the Manifest to which Changes apply
	Changes []Change
	Named   []string `json:",omitzero"` // the arguments of muster push
	Force   bool     `json:",omitzero"` // overwrite the cluster's edits of Named

	Commit   string `json:",omitzero"` // for the snapshot, because the copy has no .git
	HasEdits bool   `json:",omitzero"`

	// TakeOver claims a copy that belongs to another folder. Its files then count as made on the cluster.
	TakeOver bool `json:",omitzero"`
}

// Change replaces or deletes a file, or turns code into data.
type Change struct {
	Path   string
	File   File
	Pulled string `json:",omitzero"` // the hash of a version that the laptop has fetched, and may therefore replace

	// KeepsFile means that the file still exists on the laptop, but is no longer code. Only the Manifest changes.
	KeepsFile bool `json:",omitzero"`
}

// HasContent reports whether the change brings a new file.
func (c Change) HasContent() bool { return c.File.Hash != "" && !c.KeepsFile }

// Listed is a regular file that a pull can fetch. The laptop answers a listing with a message that holds the indexes of
// the files that it wants. The last message has a content and a Fetched for each.
type Listed struct {
	Path         string
	Size         int64
	Modified     int64 // in nanoseconds since 1970
	IsExecutable bool  `json:",omitzero"`
	IsAsSent     bool  `json:",omitzero"` // the laptop has sent it, and it has not changed since
}

// Fetched follows the content of a file, which is incomplete if there is a Problem.
type Fetched struct {
	Problem string `json:",omitzero"`
}

// IsBelow reports whether a path is one of dirs, or lies in one.
func IsBelow(name string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return dir == "." || name == dir || strings.HasPrefix(name, dir+"/") })
}

// IsPulled reports whether a path or one of its parents is among, or matches one of, the arguments of a pull.
func IsPulled(name string, patterns []string) bool {
	if IsBelow(name, patterns) {
		return true
	}
	for ; name != "." && name != "/"; name = path.Dir(name) {
		for _, pattern := range patterns {
			if matches, _ := path.Match(pattern, name); matches { // a malformed pattern is only a name
				return true
			}
		}
	}
	return false
}
