package format

import (
	"cmp"

	"muster/api"
	"muster/slurm"
)

// writeJobRecovery writes a job's response to node failures, unless r is nil. No key may end in
// NodeList, because scripts find the job's nodes by searching for "NodeList=".
func writeJobRecovery(w *recordWriter, x *Context, r *api.JobRecovery) {
	if r == nil {
		return
	}
	w.newLine("OnNodeFail", cmp.Or(r.Action.String(), "default")).add("Recoveries", decimal(r.Restarts)).add("MaxRestarts", maxRestarts(r))
	if action := r.OnStraggler.String(); action != "" {
		w.add("OnStraggler", action)
	}
	if r.RestartOnFailure {
		w.add("RestartOnFailure", "Yes")
	}
	if e := r.Elastic; e != nil {
		w.newLine("Elastic", decimal(e.MinNodes)+"-"+decimal(e.MaxNodes)).add("ReturningNodes", orNull(e.Returning))
	}
	if r.Action.IsInPlace() {
		w.newLine("SpareNodes", orNull(r.Spares)).add("NumSpares", decimal(r.ReqSpares)).
			add("SpareWait", string(slurm.AppendDuration(nil, int64(r.SpareWait))))
	}
	if phase, until := r.Phase(x.Now); phase != "" {
		w.newLine("RecoveryPhase", phase).add("AwaitsReplacement", orNull(r.FailedNodes)).add("RecoveryUntil", formatTime(x, until, "Unknown"))
	}
}

func maxRestarts(r *api.JobRecovery) string {
	if r.MaxRestarts == nil {
		return "UNLIMITED"
	}
	return decimal(*r.MaxRestarts)
}

// jobRecoveryFields returns the squeue fields for a job's response to node failures. Slurm has none of
// them, so --helpFormat omits them.
func jobRecoveryFields() []jobField {
	field := func(text func(*Context, *api.JobRecovery) string) jobFormatter {
		return func(dst []byte, x *Context, r *api.JobRecord) []byte {
			if r.Recovery == nil {
				return append(dst, "N/A"...)
			}
			return appendOr(dst, text(x, r.Recovery), "N/A")
		}
	}
	return []jobField{
		{Name: "MaxRestarts", Header: "MAX_RESTARTS", Hidden: true, Text: field(func(_ *Context, r *api.JobRecovery) string { return maxRestarts(r) })},
		{Name: "OnNodeFail", Header: "ON_NODE_FAIL", Hidden: true, Text: field(func(_ *Context, r *api.JobRecovery) string { return r.Action.String() })},
		{Name: "Recoveries", Header: "RECOVERIES", Hidden: true, Text: field(func(_ *Context, r *api.JobRecovery) string { return decimal(r.Restarts) })},
		{Name: "RecoveryPhase", Header: "RECOVERY_PHASE", Hidden: true, Text: field(func(x *Context, r *api.JobRecovery) string {
			phase, _ := r.Phase(x.Now)
			return phase
		})},
		{Name: "SpareNodes", Header: "SPARE_NODES", Hidden: true, Text: field(func(_ *Context, r *api.JobRecovery) string { return r.Spares })},
	}
}
