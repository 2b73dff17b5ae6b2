package job

import (
	"fmt"
	"path"
	"strings"

	"muster/internal/english"
)

// Snapshot names the frozen code of a job that was submitted with --snapshot; package codesnap describes the store.
// The submitter chooses every field, so the paths must only be opened as the job's owner.
type Snapshot struct {
	ID    string `wire:"1"` // 32 hexadecimal digits
	Store string `wire:"2"` // the absolute path of the owner's store
	Root  string `wire:"3"` // the absolute path of the project, at which the job sees the snapshot
	// Commit is the project's Git commit, or "" if it has none.
	Commit   string `wire:"4"`
	HasEdits bool   `wire:"5"` // the code differs from Commit
	Files    uint32 `wire:"6"`
	NoBind   bool   `wire:"7"` // --snapshot=nobind: ignored directories go through the view as well
}

// SnapshotVariable is the environment variable through which a job passes its snapshot to the jobs that it submits.
// Its name does not start with SLURM_, because workflow tools remove those before they submit.
const SnapshotVariable = "MUSTER_SNAPSHOT"

// ShortID returns the start of the ID, as it is shown to users.
func (s *Snapshot) ShortID() string { return s.ID[:min(len(s.ID), 8)] }

// Describe returns a phrase such as "2003 files, commit 08d3da5 with edits".
func (s *Snapshot) Describe() string {
	text := english.Count(s.Files, "file")
	if s.Commit != "" {
		text += ", commit " + s.Commit[:min(len(s.Commit), 7)]
	}
	if s.HasEdits {
		text += " with edits"
	}
	return text
}

// Validate returns an error unless every field has the documented form.
func (s *Snapshot) Validate() error {
	const maxPath = 4096
	isHex := func(text string) bool { return strings.Trim(text, "0123456789abcdef") == "" }
	isPath := func(p string) bool {
		return path.IsAbs(p) && p == path.Clean(p) && p != "/" && len(p) < maxPath && !strings.ContainsRune(p, 0)
	}
	switch {
	case len(s.ID) != 32 || !isHex(s.ID):
		return fmt.Errorf("%.80q is not the ID of a snapshot", s.ID)
	case len(s.Commit) > 64 || !isHex(s.Commit):
		return fmt.Errorf("%.80q is not the ID of a commit", s.Commit)
	case !isPath(s.Store), !isPath(s.Root):
		return fmt.Errorf("the snapshot's store %.200q and its project %.200q must be absolute paths below /", s.Store, s.Root)
	}
	return nil
}
