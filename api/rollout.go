package api

// RolloutRequest starts, pauses, resumes or cancels the rolling update of nodes.
type RolloutRequest struct {
	Action string `wire:"1,since=2"` // the name of the subcommand of muster rollout
	// The other fields are for the action "start".
	Nodes          string `wire:"2,since=2"` // a host list, node sets or ALL
	MaxConcurrent  uint32 `wire:"3,since=2"`
	Program        string `wire:"4,since=2"` // an absolute path on the controllers, or ""
	TimeoutSeconds uint32 `wire:"5,since=2"` // of Program
}
