package authz

import (
	"context"
	"os"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/ctld/handler/service"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// A job on a controller's or login host can do all that its user can do there, such as call that host's agent or read
// its keys. A less trusted host must therefore not start programs for accounts that would gain by that.

// controllerNodes returns the names of the nodes that are also controllers' hosts.
func (a *Authorizer) controllerNodes(snap *state.Snapshot) (names []string) {
	for _, m := range a.Store.Members() {
		if snap.NodeByName(m.Name) != nil {
			names = append(names, m.Name)
		}
	}
	return names
}

// trustedNodes is like controllerNodes, and adds those that have joined as login hosts.
func (a *Authorizer) trustedNodes(snap *state.Snapshot) []string {
	names := a.controllerNodes(snap)
	for _, h := range snap.Trust().Hosts {
		if c := h.Certificate; c.Role == string(identity.Login) && snap.NodeByName(c.Name) != nil && !snap.Trust().IsRevoked(c.Role, c.Name, c.Issued) {
			names = append(names, c.Name)
		}
	}
	return names
}

// isSystemAccount reports whether the caller has a system UID, or the name or UID of the controllers' user.
func isSystemAccount(snap *state.Snapshot, caller *api.Caller) bool {
	c := snap.Cluster()
	return caller.UID < nss.FirstRegularUID || c != nil && c.User != "" && (caller.User == c.User || int(caller.UID) == os.Geteuid())
}

// isPrivileged reports whether the caller can do more than an ordinary user on a controller's host.
func isPrivileged(snap *state.Snapshot, caller *api.Caller) bool {
	return isSystemAccount(snap, caller) || int(caller.UID) == os.Geteuid() || snap.AdminLevel(caller.UID, caller.User) >= accounting.Operator
}

// authorizeLoginUser authorizes a request from a login host, other than a write by root.
func (a *Authorizer) authorizeLoginUser(host string, r *service.Request, m service.Method) *api.Error {
	snap := a.Store.Snapshot()
	if r.Caller.UID == 0 || !isSystemAccount(snap, &r.Caller) || len(a.controllerNodes(snap)) == 0 {
		return nil
	}
	if m.LeaderOnly || m.OwnerOnly {
		return denied("login host %s may not act for the system account %s, because a controller's host runs jobs; run the command there", host, r.Caller.User)
	}
	r.Caller = Nobody(host) // the output of jobs is opened as the caller
	return nil
}

// confineToJobs keeps a node from starting programs for a privileged user outside that user's jobs on it, if they could
// run on a more trusted host.
func (a *Authorizer) confineToJobs(ctx context.Context, node string, r *service.Request, m service.Method) *api.Error {
	snap := a.Store.Snapshot()
	if m.ReadOnly || !isPrivileged(snap, &r.Caller) {
		return nil
	}
	trusted := a.trustedNodes(snap)
	if len(trusted) == 0 || slices.Contains(trusted, node) {
		return nil
	}
	isConfined, err := a.checkWithCatchUp(ctx, func() bool { return staysInJobs(a.Store.Snapshot(), node, &r.Call) })
	if isConfined || err != nil {
		return err
	}
	return denied("%s is a system account or has an AdminLevel, so compute node %s may not submit or change its jobs, or enter those on other nodes; run the command on %s",
		r.Caller.User, node, trusted[0])
}

// staysInJobs reports whether a write has no say in what runs, except in a job on the node.
func staysInJobs(snap *state.Snapshot, node string, call *api.Call) bool {
	var (
		step      api.StepRequest
		pin       api.PinImageRequest
		broadcast api.RecordBroadcastRequest
	)
	switch call.Method {
	case api.MethodCancel.Name, api.MethodControlJob.Name, api.MethodComplete.Name,
		api.MethodStepEnd.Name, api.MethodStepLimit.Name, api.MethodDiagnoseStep.Name:
		return true
	case api.MethodStep.Name:
		return wire.DecodeUntrusted(call.Body, &step) == nil && hasComponentOn(snap, step.Job, node)
	case api.MethodPinImage.Name:
		return wire.DecodeUntrusted(call.Body, &pin) == nil && hasComponentOn(snap, pin.Job, node)
	case api.MethodRecordBroadcast.Name:
		return wire.DecodeUntrusted(call.Body, &broadcast) == nil && hasComponentOn(snap, broadcast.Job, node)
	}
	return false
}

// hasComponentOn reports whether a job, or another component of its heterogeneous job, is on a node.
func hasComponentOn(snap *state.Snapshot, id job.ID, node string) bool {
	j, n := snap.Job(id), snap.NodeByName(node)
	if j == nil || n == nil {
		return false
	}
	for other := range snap.JobsOnNode(n.ID) {
		if other.HoldsResources() && (other.ID == id || j.Het.Leader != 0 && other.Het.Leader == j.Het.Leader) {
			return true
		}
	}
	return false
}
