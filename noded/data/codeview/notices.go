package codeview

import (
	"fmt"
	"io"
	"sync"

	"muster/internal/english"
)

// maxNotices bounds the notices of one kind.
const maxNotices = 10

// The kinds of notices, as formats that begin with a file's path.
const (
	noticeChanged  = "%s has changed since the job was submitted; the job reads it as it was"
	noticeThawed   = "%s has been written by job %s; this job uses the file in the folder, not the one in its snapshot"
	noticeLive     = "%s is not in the job's snapshot; the job reads it as it is now"
	noticeHidden   = "%s is hidden from the job, because it is not in the job's snapshot"
	noticeEdited   = "the job may not change %s, because it has been edited since the job was submitted"
	noticeUnstored = "the job cannot change %s: %v"
	noticeUnnoted  = "other jobs with a snapshot will take the change of %s for an edit of yours: %v"
)

// notices writes warnings to the output of the batch script. It is safe for concurrent use.
type notices struct {
	mu      sync.Mutex
	out     io.Writer // nil until the script starts, and on the job's other nodes
	waiting []byte
	told    map[string]map[string]bool // the paths, by kind
}

func (n *notices) attach(out io.Writer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.out = out
	n.flushLocked()
}

// tell writes a notice, unless it has been written for that path.
func (n *notices) tell(kind, path string, more ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.told[kind][path] || len(n.told[kind]) == maxNotices {
		return
	}
	if n.told == nil {
		n.told = map[string]map[string]bool{}
	}
	if n.told[kind] == nil {
		n.told[kind] = map[string]bool{}
	}
	n.told[kind][path] = true
	text := english.Printable(fmt.Sprintf(kind, append([]any{path}, more...)...))
	if len(n.told[kind]) == maxNotices {
		text += " (no more such files are named)"
	}
	n.waiting = fmt.Appendf(n.waiting, "slurmstepd: warning: %s\n", text)
	n.flushLocked()
}

func (n *notices) flushLocked() {
	if n.out != nil && len(n.waiting) > 0 {
		n.out.Write(n.waiting) // a full disk must not fail the job's read
		n.waiting = nil
	}
}
