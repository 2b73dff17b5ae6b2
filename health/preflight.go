package health

import "slices"

// PreflightConfig is the [health.preflight] table of cluster.toml.
type PreflightConfig struct {
	Enabled bool   `wire:"1" toml:"health.preflight.enabled" default:"true" doc:"Check each node before a job starts there, and move the job to another node if the check fails."`
	Program string `wire:"2" toml:"health.preflight.program" type:"path" doc:"Additional check, run on the node as noded's user before the prolog. If it fails, the node raises a preflight condition and runs it again periodically until it succeeds."`
	Timeout uint32 `wire:"3" toml:"health.preflight.timeout" type:"seconds" default:"10s" min:"1s" doc:"Maximum run time of program. A program that exceeds it is killed and counts as failed."`
}

// PreflightRequest asks a node to check itself before a job starts there.
type PreflightRequest struct {
	// Tolerated lists the node's conditions that do not keep jobs away. The scheduler would send a
	// job that one of them rejected straight back.
	Tolerated []Finding `wire:"1"` // only the fields of Key are set
	// DryRun makes the node report its findings but accept the job.
	DryRun bool `wire:"2"`
}

// Tolerates reports whether f has the key of a tolerated condition.
func (r *PreflightRequest) Tolerates(f *Finding) bool {
	return slices.ContainsFunc(r.Tolerated, func(t Finding) bool { return t.Key() == f.Key() })
}

// PreflightRequest returns the request for a node with status s, which may be nil.
func (c *Config) PreflightRequest(s *Status) *PreflightRequest {
	r := &PreflightRequest{DryRun: c.DryRun}
	if s == nil {
		return r
	}
	for i := range s.Conditions {
		if condition := &s.Conditions[i]; !condition.Blocks() {
			f := &condition.Finding
			r.Tolerated = append(r.Tolerated, Finding{Check: f.Check, ErrorCode: f.ErrorCode, Device: f.Device})
		}
	}
	return r
}
