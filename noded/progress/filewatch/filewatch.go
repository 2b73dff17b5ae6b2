// Package filewatch detects changes to a job's files. It runs in a helper process with the identity
// of the job's user, so that root never resolves the user's paths and a stalled file server blocks
// only the helper.
//
// The helper reads one JSON Request after another from its standard input, and answers each with
// one byte, Changed or Unchanged.
package filewatch

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
)

// Command is the muster-shepherd subcommand that runs Serve.
const Command = "watch-files"

// Answers to a Request.
const (
	Unchanged byte = '0'
	Changed   byte = '1'
)

// MaxFiles bounds the files that are watched for one attempt on a node.
const MaxFiles = 1024

// File is a file to watch. It need not exist.
type File struct {
	Path []byte // not a string, which JSON would force into UTF-8
	// IsOutput means that only new lines count as a change, except for Muster's own messages.
	// Otherwise any change of the size or the modification time does.
	IsOutput bool
	// Truncated is set if the job truncates the file when it opens it. The file's earlier contents
	// are then ignored.
	Truncated bool
}

// Request asks whether any of the files has changed since the previous request. A file that was not in
// the previous request counts as unchanged.
type Request struct{ Files []File }

// version identifies the content of a file. The zero value stands for a missing file.
type version struct {
	size, modified int64
}

// record is the last known state of a file.
type record struct {
	version
	offset int64 // of the first byte of output that has not been examined
}

// Serve answers requests until in ends.
func Serve(in io.Reader, out io.Writer) error {
	decoder := json.NewDecoder(in)
	var known map[string]record
	for {
		var req Request
		err := decoder.Decode(&req)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		answer := Unchanged
		next := make(map[string]record, len(req.Files))
		for _, f := range req.Files {
			path := string(f.Path)
			now := stat(path)
			old, isKnown := known[path]
			switch {
			case !isKnown && f.Truncated:
				next[path] = record{version: now}
			case now == old.version:
				next[path] = old
			default:
				next[path] = record{version: now, offset: now.size}
				if isKnown && now != (version{}) && (!f.IsOutput || hasNewOutput(path, old.offset, now.size)) {
					answer = Changed
				}
			}
		}
		known = next
		if _, err := out.Write([]byte{answer}); err != nil {
			return err
		}
	}
}

func stat(path string) version {
	info, err := os.Stat(path)
	if err != nil {
		return version{}
	}
	return version{size: info.Size(), modified: info.ModTime().UnixNano()}
}

// maxMessageBytes bounds the new output that is scanned for Muster's own messages. More output than
// this always counts as progress.
const maxMessageBytes = 64 << 10

// hasNewOutput reports whether the job has written to an output file between two offsets.
func hasNewOutput(path string, from, to int64) bool {
	if to < from { // truncated
		from = 0
	}
	if to == from {
		return false
	}
	if to-from > maxMessageBytes {
		return true
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return true
	}
	defer f.Close()
	text := make([]byte, to-from)
	n, _ := f.ReadAt(text, from) // the file may have shrunk again
	return slices.ContainsFunc(slices.Collect(bytes.Lines(text[:n])), isJobOutput)
}

// isJobOutput reports whether a line comes from the job rather than from Muster.
func isJobOutput(line []byte) bool {
	return !bytes.HasPrefix(line, []byte("slurmstepd: ")) && !bytes.HasPrefix(line, []byte("srun: "))
}
