// Package cache implements a node's cache of image layers, named containers and datasets.
//
// Each user has a directory of their own, which the user's processes fill through a Store. Entries are
// never shared between users, because a user could otherwise read or poison another user's data. noded
// only measures and evicts entries, and never interprets their contents.
package cache

import (
	"context"
	"errors"
)

// Kind is a class of entries.
type Kind string

// Kinds of entries.
const (
	Image     Kind = "image"     // the manifest and configuration of an image, or an unpacked squashfs file
	Layer     Kind = "layer"     // an unpacked image layer
	Container Kind = "container" // the changes to a named container; mutable, and evicted last
	Dataset   Kind = "dataset"   // a copy of a stage-in source
)

// ErrNotFound is returned by Store.Lookup for a missing entry.
var ErrNotFound = errors.New("not in the cache")

// ID identifies an entry among the entries of one user.
type ID struct {
	Kind Kind
	Key  string // any text
	// Label is the name that muster cache shows, such as an image reference. The layers of an image
	// have the label of the image. It is not part of the entry's identity.
	Label string
}

// Store is one user's part of the cache. It is safe for concurrent use by goroutines and processes.
type Store struct {
	dir      string
	maxBytes int64
}

// Open returns the Store in dir, which belongs to the calling user. maxBytes is the size of the node's
// cache.
func Open(dir string, maxBytes int64) (*Store, error) {
	return &Store{dir: dir, maxBytes: maxBytes}, nil
}

// MaxBytes returns the size of the node's cache, which no entry may exceed.
func (s *Store) MaxBytes() int64 { return s.maxBytes }

// Lookup returns an existing entry, or ErrNotFound.
func (s *Store) Lookup(id ID) (*Entry, error) { panic("TODO cache") }

// Get returns an entry and, if it is missing, first calls fill to create its contents in an empty
// directory. Concurrent callers wait for a single fill. The entry appears only when it is complete and
// on disk: a fill that fails or is killed leaves no entry.
func (s *Store) Get(ctx context.Context, id ID, fill func(dir string) error) (*Entry, error) {
	panic("TODO cache")
}

// Temp returns an empty directory that is removed some time after it is released or the process exits.
func (s *Store) Temp() (*Entry, error) { panic("TODO cache") }

// Entry is a directory in the cache. It cannot be evicted until it is released or the process exits.
type Entry struct {
	Dir string
}

// Release allows the entry to be evicted.
func (e *Entry) Release() { panic("TODO cache") }
