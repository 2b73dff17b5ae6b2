package service

import (
	"context"
	"errors"

	"muster/accounting"
	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// MaxTargets bounds how many jobs one call may name.
const MaxTargets = 10000

// MaxText bounds names of jobs, accounts and alike, and other short texts of a request, in
// bytes.
const MaxText = 1024

// Decode reads the request message of the call.
func (r *Request) Decode(into wire.Message) error {
	if err := wire.DecodeUntrusted(r.Body, into); err != nil {
		return api.Errorf(api.ErrInvalid, "%s: %v", r.Method, err)
	}
	return nil
}

// Answer answers the call with one message.
func (r *Request) Answer(m wire.Message) error { return r.Send(wire.Encode(nil, m)) }

// Actor is who asks, for the record.
func (r *Request) Actor() state.Actor {
	return state.Actor{UID: r.Caller.UID, User: r.Caller.User, Host: r.Caller.Host}
}

// Seal makes the envelope of the one command that the call comes to. A repeated
// try carries the same request id and is answered from memory by Apply.
func (r *Request) Seal(core Core, c state.Command) state.Envelope {
	e := state.NewEnvelope(c, r.Actor(), r.RequestID)
	e.FirstTry = core.Now() - job.Time(min(r.AgeMS, 1<<40))
	return e
}

// SealAsked is Seal for a change that is to be recorded (muster audit), with the
// request in words.
func (r *Request) SealAsked(core Core, c state.Command, asked string) state.Envelope {
	e := r.Seal(core, c)
	e.Asked = accounting.Brief(asked, accounting.MaxAsked)
	return e
}

// Answered finds what came of an earlier try of the call's command. A later try must not
// be judged by what has become of things since: its answer may have been lost after it
// was done.
func (r *Request) Answered(core Core, id state.RequestID) (state.Result, bool) {
	if r.AgeMS == 0 || id == (state.RequestID{}) {
		return state.Result{}, false
	}
	age := job.Time(min(r.AgeMS, 1<<40))
	return core.Snapshot().Answered(id, core.Now()-age-age/10-answerSlack)
}

// answerSlack is by how many ms state time and the client's clock may go apart between
// two tries, beyond a tenth.
const answerSlack = 5000

// Propose commits one command. An error is the cluster's, never the command's
// own refusal, which is in the result.
func (r *Request) Propose(ctx context.Context, core Core, e state.Envelope, blobs ...state.Blob) (state.Result, error) {
	result, index, err := core.Propose(ctx, e, blobs...)
	if err != nil {
		var known *api.Error
		if errors.As(err, &known) {
			return result, err
		}
		return result, api.Errorf(api.ErrInternal, "%v", err)
	}
	r.Index = max(r.Index, index)
	return result, nil
}

// Note records a change that no command of the state makes, before it is made: what
// cannot be recorded is not done. n numbers the notes of one call.
func (r *Request) Note(ctx context.Context, core Core, asked string, n int, parts ...accounting.AuditPart) error {
	e := r.SealAsked(core, &state.AuditEvent{Parts: parts}, asked)
	e.Request = r.Nth(n)
	result, err := r.Propose(ctx, core, e)
	if err != nil {
		return err
	}
	return ResultError(result)
}

// Nth makes the ids of several commands of one call: each try of the call gives the n-th
// command the same id.
func (r *Request) Nth(n int) state.RequestID {
	out := state.RequestID(r.RequestID)
	if out == (state.RequestID{}) {
		return out
	}
	out[15] += byte(n)
	out[14] += byte(n >> 8)
	return out
}
