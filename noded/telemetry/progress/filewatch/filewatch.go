// Package filewatch detects changes to a job's files. It runs in a helper process with the identity
// of the job's user, so that root never resolves the user's paths and a stalled file server blocks
// only the helper.
//
// The helper reads one JSON Request after another from its standard input, and answers each with
// one byte, an Activity.
package filewatch

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"syscall"
)

// Command is the muster-shepherd subcommand that runs Serve.
const Command = "watch-files"

// Activity is what a job's files or output show. Of several observations, the greatest applies.
type Activity byte

// Answers to a Request.
const (
	Idle        Activity = '0'
	Preparing   Activity = '1' // Muster is preparing a container, so the job's program has yet to start
	Progressing Activity = '2'
)

// MaxFiles bounds the files that are watched for one attempt on a node.
const MaxFiles = 1024

// File is a file to watch. It need not exist.
type File struct {
	Path []byte // not a string, which JSON would force into UTF-8
	// IsOutput means that only new lines count; see ClassifyOutput. Otherwise any change of the size or
	// the modification time is progress.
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
		answer := Idle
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
				if isKnown && now != (version{}) {
					answer = max(answer, classifyChange(f, old.offset, now.size))
				}
			}
		}
		known = next
		if _, err := out.Write([]byte{byte(answer)}); err != nil {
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

// classifyChange returns the activity shown by a file that has changed. Its new output lies between two offsets.
func classifyChange(f File, from, to int64) Activity {
	if to < from { // truncated
		from = 0
	}
	if !f.IsOutput || to-from > maxMessageBytes {
		return Progressing
	}
	if to == from {
		return Idle
	}
	file, err := os.OpenFile(string(f.Path), os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return Progressing
	}
	defer file.Close()
	text := make([]byte, to-from)
	n, _ := file.ReadAt(text, from) // the file may have shrunk again
	return ClassifyOutput(text[:n])
}

// ClassifyOutput returns the activity shown by a piece of a job's output. Muster writes its own messages to the same
// files and pipes as the job. They are not progress, or they would end the startup timeout before the program has loaded.
func ClassifyOutput(text []byte) Activity {
	activity := Idle
	for line := range bytes.Lines(text) {
		activity = max(activity, classifyLine(line))
		if activity == Progressing {
			break
		}
	}
	return activity
}

// ownMessages lists the beginnings of the lines that Muster adds to a job's output. The first match applies.
var ownMessages = []struct {
	prefix   string
	activity Activity
}{
	{"muster-user-helper: error", Idle},
	{"muster-user-helper: warning: ", Idle},
	{"muster-user-helper: ", Preparing},
	{"muster-pmix: ", Idle},
	{"muster-shepherd: ", Idle},
	{"muster: ", Idle},
	{"sbcast: ", Idle},
	{"slurmstepd: ", Idle},
	{"srun: ", Idle},
	{"cpu-bind=", Idle},
	{"gpu-bind: ", Idle},
	{"mem-bind=", Idle},
	{"mem-bind PREFER ", Idle},
}

func classifyLine(line []byte) Activity {
	if unlabeled, ok := bytes.CutPrefix(bytes.TrimLeft(line, " 0123456789"), []byte(": ")); ok { // srun --label
		line = unlabeled
	}
	for _, m := range ownMessages {
		if bytes.HasPrefix(line, []byte(m.prefix)) {
			return m.activity
		}
	}
	return Progressing
}
