// Package destinations handles the RPCs with which users choose where they get messages (muster notify). Nobody can read
// or change another user's destination, and no reply holds more of a webhook's URL than its host.
package destinations

import (
	"cmp"
	"context"

	"muster/api"
	"muster/ctld/service"
	"muster/internal/urlhost"
	"muster/job"
	"muster/state"
)

// defaultLongSeconds is the time after which a user has probably stopped watching a job.
const defaultLongSeconds = 600

// Methods returns the RPCs of destinations.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodDestination, show),
		service.Unary(api.MethodChangeDestination, change),
	}
}

func show(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.DestinationReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	return describe(snap, &r.Caller), nil
}

func describe(snap *state.Snapshot, caller *api.Caller) *api.DestinationReply {
	cluster := snap.Cluster()
	reply := &api.DestinationReply{WebhookHosts: cluster.Notify.UserWebhookHosts, HasMail: service.CheckMailProgram(cluster) == nil}
	d := snap.StoredDestination(caller.UID, caller.User)
	if d == nil {
		return reply
	}
	reply.Medium = d.Medium
	reply.Place = urlhost.Origin(d.Address)
	if d.Medium == job.ByMail {
		reply.Place = cmp.Or(d.Address, cluster.Mail.DefaultAddress(caller.User))
	}
	reply.LongSeconds = d.LongSeconds
	reply.SentAt = d.SentAt
	reply.FailedAt = d.FailedAt
	reply.Failure = d.Failure
	reply.Queued, reply.IsTesting = snap.QueuedFor(d)
	if err := snap.Trust().CheckOrigin(d.Origin); err != nil {
		reply.Problem = err.Error() + "; set the destination again"
	} else if err := service.CheckDestination(cluster, d.Medium, d.Address); err != nil {
		reply.Problem = err.Error()
	}
	return reply
}

func change(ctx context.Context, core service.Core, r *service.Request, req *api.DestinationRequest) (*api.DestinationReply, error) {
	if err := r.CheckMayRun(); err != nil { // the messages quote the output of the caller's jobs
		return nil, err
	}
	result, isAnswered := r.PriorResult(core, r.CommandID(0))
	if !isAnswered {
		command, err := newCommand(core, r, req)
		if err != nil {
			return nil, err
		}
		if result, err = r.Propose(ctx, core, r.NewEnvelope(core, command)); err != nil {
			return nil, err
		}
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	return describe(core.Snapshot(), &r.Caller), nil
}

func newCommand(core service.Core, r *service.Request, req *api.DestinationRequest) (*state.ChangeDestination, error) {
	command := &state.ChangeDestination{UID: r.Caller.UID, User: r.Caller.User, Test: req.Test}
	switch {
	case req.Test && req.Delete:
		return nil, api.Invalid("a request can either test or delete a destination")
	case req.Test || req.Delete:
		return command, nil
	}
	if err := service.CheckDestination(core.Snapshot().Cluster(), req.Medium, req.Address); err != nil {
		return nil, err
	}
	command.Set = &state.Destination{Origin: r.NewOrigin(core), Medium: req.Medium, Address: req.Address, LongSeconds: defaultLongSeconds}
	if req.LongSeconds != nil {
		command.Set.LongSeconds = *req.LongSeconds
	}
	return command, nil
}
