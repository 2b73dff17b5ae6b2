package codesnap

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Hash is the SHA-256 of a file's content, or of a symbolic link's target.
type Hash [sha256.Size]byte

// String returns the hash in hexadecimal.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// File is one version of a regular file or symbolic link.
type File struct {
	Path    string      // relative to the project's root, with slashes
	Mode    fs.FileMode // the permissions, and fs.ModeSymlink for a link
	Size    int64
	ModTime int64 // in Unix nanoseconds
	Hash    Hash  // zero in a Selection

	// changed is the time of the last change to the inode, which no program can set. It is zero where it is unknown.
	changed int64
}

// IsLink reports whether the file is a symbolic link, whose content is its target.
func (f *File) IsLink() bool { return f.Mode&fs.ModeSymlink != 0 }

// IsGit reports whether the file is part of Git's own state, and not code.
func (f *File) IsGit() bool {
	return strings.HasPrefix(f.Path, ".git/") || strings.Contains(f.Path, "/.git/")
}

// Manifest lists the contents of a snapshot.
type Manifest struct {
	Root     string // the project's absolute path, without symbolic links
	Commit   string // "" without Git, or before the first commit
	HasEdits bool   // the code differs from Commit
	Files    []File // sorted by Path
	// Ignored holds the sorted directories that were ignored at submission, in the form of File.Path. None is inside
	// another, holds a listed file, or is a __pycache__. They may have been removed or replaced since.
	Ignored []string
}

// Find returns the listed file with the given path, or nil.
func (m *Manifest) Find(path string) *File { return find(m.Files, path) }

func find(files []File, path string) *File {
	i, found := slices.BinarySearchFunc(files, path, func(f File, path string) int { return strings.Compare(f.Path, path) })
	if !found {
		return nil
	}
	return &files[i]
}

// CodeFiles returns the number of files other than Git's own.
func (m *Manifest) CodeFiles() int {
	count := 0
	for i := range m.Files {
		if !m.Files[i].IsGit() {
			count++
		}
	}
	return count
}

// manifestHeader names the format. Nodes may be a release behind the submitting host, so a change needs a cluster version.
const manifestHeader = "muster snapshot 1\n"

// encode returns the stored form: records that start with their kind and end with a NUL, which no path contains.
func (m *Manifest) encode() []byte {
	data := make([]byte, 0, 1024+128*len(m.Files))
	data = fmt.Appendf(data, "%sR%s\x00C%s\x00", manifestHeader, m.Root, m.Commit)
	if m.HasEdits {
		data = append(data, "E\x00"...)
	}
	for _, dir := range m.Ignored {
		data = fmt.Appendf(data, "I%s\x00", dir)
	}
	for i := range m.Files {
		data = append(m.Files[i].appendTo(append(data, 'F')), 0)
	}
	return data
}

func (f *File) appendTo(data []byte) []byte {
	data = hex.AppendEncode(data, f.Hash[:])
	for _, n := range []int64{int64(f.Mode), f.Size, f.ModTime} {
		data = strconv.AppendInt(append(data, ' '), n, 10)
	}
	return append(append(data, ' '), f.Path...)
}

func parseFile(record string) (f File, err error) {
	hash, rest, _ := strings.Cut(record, " ")
	if len(hash) != hex.EncodedLen(len(f.Hash)) {
		return f, errors.New("a file has no hash")
	}
	if _, err := hex.Decode(f.Hash[:], []byte(hash)); err != nil {
		return f, err
	}
	var numbers [3]int64
	for i := range numbers {
		var text string
		text, rest, _ = strings.Cut(rest, " ")
		if numbers[i], err = strconv.ParseInt(text, 10, 64); err != nil {
			return f, err
		}
	}
	f.Mode, f.Size, f.ModTime, f.Path = fs.FileMode(numbers[0])&(fs.ModePerm|fs.ModeSymlink), numbers[1], numbers[2], rest
	return f, checkPath(f.Path)
}

// checkPath fails unless path names something below the root. Unlike fs.ValidPath, it accepts any encoding.
func checkPath(path string) error {
	for part := range strings.SplitSeq(path, "/") {
		if part == "" || part == "." || part == ".." || strings.ContainsRune(part, 0) {
			return fmt.Errorf("the path %.200q is not inside the project", path)
		}
	}
	return nil
}

func decodeManifest(data []byte) (*Manifest, error) {
	body, ok := bytes.CutPrefix(data, []byte(manifestHeader))
	if !ok {
		return nil, errors.New("its format is unknown to this release")
	}
	m := &Manifest{Files: make([]File, 0, bytes.Count(body, []byte{0}))}
	for record := range strings.SplitSeq(strings.TrimSuffix(string(body), "\x00"), "\x00") {
		if record == "" {
			return nil, errors.New("it has an empty record")
		}
		switch value := record[1:]; record[0] {
		case 'R':
			m.Root = value
		case 'C':
			m.Commit = value
		case 'E':
			m.HasEdits = true
		case 'I':
			if err := checkPath(value); err != nil {
				return nil, err
			}
			m.Ignored = append(m.Ignored, value)
		case 'F':
			f, err := parseFile(value)
			if err != nil {
				return nil, err
			}
			if n := len(m.Files); n > 0 && m.Files[n-1].Path >= f.Path {
				return nil, errors.New("its files are not sorted")
			}
			m.Files = append(m.Files, f)
		default:
			return nil, fmt.Errorf("its record %.20q is unknown to this release", record)
		}
	}
	if !filepath.IsAbs(m.Root) {
		return nil, errors.New("it names no project")
	}
	return m, nil
}
