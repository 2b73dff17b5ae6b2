package codesnap

import (
	"crypto/sha256"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The store remembers the hashes of a project's files, as Git's index does. Without them, every file is read again,
// so failures are not reported.

// timeResolution is the coarsest step of file times. A file that has changed so recently may change again unnoticed.
const timeResolution = 2 * time.Second

func (s Store) hashesPath(root string) string {
	return filepath.Join(s.Dir, hashesDir, digest([]byte(root)))
}

// isSameVersion reports whether nobody has changed the file between two descriptions.
func (f *File) isSameVersion(other *File) bool {
	return f.changed != 0 && f.changed == other.changed && f.ModTime == other.ModTime && f.Size == other.Size && f.Mode == other.Mode
}

// readHashes returns the files whose hashes are known, sorted by path.
func (s Store) readHashes(root string) []File {
	data, _ := os.ReadFile(s.hashesPath(root))
	end := len(data) - sha256.Size
	if end <= 0 || sha256.Sum256(data[:end]) != Hash(data[end:]) {
		return nil
	}
	var files []File
	for record := range strings.SplitSeq(string(data[:end-1]), "\x00") {
		changed, rest, _ := strings.Cut(record, " ")
		f, err := parseFile(rest)
		if err == nil {
			f.changed, err = strconv.ParseInt(changed, 10, 64)
		}
		if err != nil {
			return nil
		}
		files = append(files, f)
	}
	return files
}

// updateHashes remembers the files of m, unless that costs more than reading the unknown ones again. began is a
// time before they were read.
func (s Store) updateHashes(m *Manifest, known []File, began time.Time) {
	const recordSize, openCost = 150, 16 << 10 // in bytes

	limit := began.Add(-timeResolution).UnixNano()
	isSettled := func(f *File) bool { return f.changed != 0 && f.changed < limit }
	var savings int64
	for i := range m.Files {
		f := &m.Files[i]
		if old := find(known, f.Path); isSettled(f) && (old == nil || !old.isSameVersion(f)) {
			savings += openCost + f.Size
		}
	}
	if savings <= int64(len(m.Files))*recordSize {
		return
	}
	data := make([]byte, 0, len(m.Files)*recordSize)
	for i := range m.Files {
		if f := &m.Files[i]; isSettled(f) {
			data = append(strconv.AppendInt(data, f.changed, 10), ' ')
			data = append(f.appendTo(data), 0)
		}
	}
	sum := sha256.Sum256(data)
	s.put(s.hashesPath(m.Root), append(data, sum[:]...))
}
