package readmodel

import (
	"context"
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/api/why"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/english"
	"muster/job"
	"muster/state"
)

// Service returns the record of a service for a caller who may see it.
func Service(ctx context.Context, core service.Core, snap *state.Snapshot, r *service.Request, v *state.Service) *api.ServiceRecord {
	record := &api.ServiceRecord{
		ID: v.ID, Name: v.Name, User: v.User, UID: v.UID, Account: v.Current.Account, URL: snap.Cluster().Gateway.Address(v.Label()),
		Created: v.Created, Revision: v.Current.Revision, Range: api.ReplicaRange{Min: v.Scale.Min, Max: v.Scale.Max},
		Desired: v.Desired, Target: v.Scale.Target, StartupTimeoutMS: uint64(v.Current.StartupTimeoutMS), HasAffinity: v.HasAffinity,
		IsIdle: v.IsIdle(),
	}
	jobs := NewJobs(core, snap, api.JobResources)
	visibility := r.Visibility(snap, "jobs")
	var inUse, pending uint32
	for _, j := range snap.Replicas(v) {
		if snap.IsRoutable(j) {
			record.Ready++
		}
		if j.RetiredAt == 0 && !j.State.HasEnded() {
			inUse++
			record.IsUpdating = record.IsUpdating || j.Request.Endpoint.Revision != v.Current.Revision
			if j.State == job.Pending {
				pending++
			}
		}
		if visibility.CanSeeJob(j) {
			record.Replicas = append(record.Replicas, jobs.replica(j))
		}
	}
	if visibility.CanSeeJobOf(v.UID, v.User, v.Current.Account) {
		record.Notes = serviceNotes(ctx, jobs, r, v, inUse > v.Desired && pending > 0)
		q := VisibleRequest(&v.Current.Request, r.AccessTo(snap, v.UID, v.User))
		record.WorkDir = q.Batch.WorkDir
		if q.Batch.Command != "" {
			record.Command = append([]string{q.Batch.Command}, q.Batch.Args...)
		}
		if q.Invocation != nil {
			record.Options = q.Invocation.Options
		}
	}
	if r.AccessTo(snap, v.UID, v.User) >= service.ScriptAccess {
		record.ReadyPath = v.Current.ReadyPath
		if snap.Trust().CheckOrigin(v.Sharing.Origin) == nil {
			record.Users = v.Sharing.Users
			record.Accounts = v.Sharing.Accounts
		}
		for _, k := range snap.ListedKeys(v) {
			record.Keys = append(record.Keys, api.ServiceKeyRecord{Name: k.Name, Created: k.Created, Expires: k.Expires, IsRenewable: snap.RenewFrom(&k) != 0})
		}
	}
	return record
}

// serviceNotes returns api.ServiceRecord.Notes.
func serviceNotes(ctx context.Context, jobs *Jobs, r *service.Request, v *state.Service, successorIsPending bool) (notes []string) {
	snap := jobs.snap
	if snap.LacksGateway() {
		notes = append(notes, api.NoGatewayProblem)
	}
	if v.Previous != nil && v.Desired > 0 {
		notes = append(notes, fmt.Sprintf("revision %d serves until a replica of revision %d is ready", v.Previous.Revision, v.Current.Revision))
	}
	for _, t := range v.Templates() {
		if problem := jobs.problem(ctx, r, t.Status); problem != "" && v.Scale.Max > 0 {
			notes = append(notes, fmt.Sprintf("revision %d: %s", t.Revision, english.Printable(problem)))
		} else if err := snap.Trust().CheckOrigin(t.Owner.Origin); err != nil {
			notes = append(notes, fmt.Sprintf("revision %d gets no new replicas: %v; submit the script again with muster service update --reset", t.Revision, err))
		}
	}
	if successorIsPending {
		notes = append(notes, "a successor is pending, and the replica that it replaces serves meanwhile; "+
			"if muster why shows that it waits for that replica's resources, scancel makes room")
	}
	if err := snap.Trust().CheckOrigin(v.Sharing.Origin); err != nil {
		notes = append(notes, fmt.Sprintf("the service is no longer shared: %v", err))
	}
	return notes
}

// problem is like status.Problem, but describes a failed replica as muster why does to the caller.
func (v *Jobs) problem(ctx context.Context, r *service.Request, status state.TemplateStatus) string {
	if status.FailedJob == 0 {
		return status.Problem()
	}
	attempts, err := v.Attempts(ctx, api.JobRef{ID: status.FailedJob}, r.Visibility(v.snap, "jobs"))
	if err != nil {
		status.Failure += fmt.Sprintf(", and its record cannot be read: %v", err)
	} else {
		j := attempts[len(attempts)-1]
		summary := why.Ended(j, newReader(v.snap, r, j, v.cluster.TimeZone))
		status.Failure = strings.TrimSuffix(summary.Sentence, ".")
		if summary.IsLikely { // the sentence may leave the error to the output
			status.Failure += " (" + summary.Title + ")"
		}
	}
	return status.Problem()
}

func (v *Jobs) replica(j *job.Job) api.ReplicaRecord {
	r := v.Record(j)
	replica := api.ReplicaRecord{
		Job: j.ID, Revision: j.Request.Endpoint.Revision, State: j.State.String(), Nodes: r.Nodes,
		IsReady: v.snap.IsRoutable(j), IsRetired: j.RetiredAt != 0, IsSurplus: j.IsSurplus, Status: english.Printable(v.snap.Readiness(j)),
	}
	resources := r.Requested
	if j.State != job.Pending && j.Alloc != nil {
		resources = j.Listed().Resources()
	}
	replica.CPUs = r.Count.CPUs
	replica.GPUs = GPUsOf(&resources)
	replica.MemoryMB = resources.MemoryMB
	if limit := r.Times.Limit; limit != job.Unlimited {
		replica.TimeLimitMS = uint64(limit) * uint64(time.Minute.Milliseconds())
	}
	if j.State != job.Pending {
		replica.Start = j.Times.Start
	} else if r.Reason != job.ReasonNone && j.RetiredAt == 0 {
		replica.Status += fmt.Sprintf(" (%s)", r.Reason)
	}
	return replica
}

// Endpoint describes a replica or a job with --expose. It returns nil for any other job.
func Endpoint(snap *state.Snapshot, j *job.Job) *api.JobEndpoint {
	e := j.Request.Endpoint
	if e == nil {
		return nil
	}
	record := &api.JobEndpoint{Revision: e.Revision, IsReady: snap.IsRoutable(j), Status: english.Printable(snap.Readiness(j)), HasEnded: j.IsTerminal()}
	gateway := &snap.Cluster().Gateway
	if v := snap.Service(e.Service); v != nil {
		record.Service = v.Name
		record.URL = gateway.Address(v.Label())
	} else if e.Service == 0 && !j.IsTerminal() && !j.IsArrayMeta() {
		record.URL = gateway.Address(job.HostLabel(j.ID.String(), j.Owner.UID))
	}
	return record
}

// GPUsOf returns the number of accelerators among the resources.
func GPUsOf(resources *job.Resources) uint64 {
	var count uint64
	for _, item := range resources.GRES {
		if gres.IsAccelerator(item.Name) {
			count += item.Count
		}
	}
	return count
}
