package job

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
