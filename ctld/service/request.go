package service

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// MaxTargets is the maximum number of jobs that one request may name.
const MaxTargets = api.MaxJobsInRequest

// MaxTextLen is the maximum length in bytes of job names, account names and other short strings in
// a request.
const MaxTextLen = 1024

// Actor returns the caller's identity as recorded in commands and in the audit log.
func (r *Request) Actor() state.Actor {
	return state.Actor{UID: r.Caller.UID, User: r.Caller.User, Host: r.Caller.Host}
}

// NewEnvelope wraps c for Propose. Every retry of a request carries the same request ID, so the
// state machine returns the stored result instead of applying c again.
func (r *Request) NewEnvelope(core State, c state.Command) state.Envelope {
	e := state.NewEnvelope(c, r.Actor(), r.CommandID(0))
	e.Digest = r.retryDigest()
	e.FirstSent = r.FirstSent(core) + job.Time(min(r.UnappliedMS, r.AgeMS, 1<<40))
	return e
}

// FirstSent returns the state time at which the client first sent the request.
func (r *Request) FirstSent(core State) job.Time { return core.Now() - job.Time(min(r.AgeMS, 1<<40)) }

// NewIdempotentEnvelope is like NewEnvelope for a command that is safe to apply twice. Its retries
// are accepted at any age.
func (r *Request) NewIdempotentEnvelope(c state.Command) state.Envelope {
	return state.NewEnvelope(c, r.Actor(), r.RequestID)
}

// NewAuditedEnvelope is like NewEnvelope for a change that belongs in the audit log (muster
// audit). commandLine describes the request and is truncated if it is too long.
func (r *Request) NewAuditedEnvelope(core State, c state.Command, commandLine string) state.Envelope {
	e := r.NewEnvelope(core, c)
	e.AuditText = english.Truncate(commandLine, accounting.MaxAuditRequestBytes)
	return e
}

// PriorResult returns the stored result of the command with the given ID, if this request is a
// retry and an earlier try was applied. Handlers call it before validating: the earlier try may
// have succeeded with only its response lost, and the retry must not be rejected because of state
// changes since then. If the earlier try had a different body, the result is a rejection.
func (r *Request) PriorResult(core State, id state.RequestID) (state.Result, bool) {
	if r.AgeMS == 0 || id == (state.RequestID{}) {
		return state.Result{}, false
	}
	age := job.Time(min(r.AgeMS, 1<<40))
	since := core.Now() - age - age/10 - clockDriftSlack
	r.lookups++
	if r.lookups > maxUnindexedLookups {
		return r.results.Lookup(core.Snapshot(), id, r.retryDigest(), since)
	}
	return core.Snapshot().LookupResult(id, r.retryDigest(), since)
}

// maxUnindexedLookups is about how many scans of the stored results cost as much as indexing them.
const maxUnindexedLookups = 16

// MatchRetriesOn sets the content that a retry must repeat to get the stored result. The default is
// the whole body, so that a handler never combines a stored result with a body that did not produce
// it. content must cover everything in the body that the response to a retry depends on.
func (r *Request) MatchRetriesOn(content []byte) {
	sum := sha256.Sum256(content)
	r.digest = binary.BigEndian.Uint64(sum[:]) | 1
}

// retryDigest returns the request's state.Envelope.Digest.
func (r *Request) retryDigest() uint64 {
	if r.digest == 0 {
		r.MatchRetriesOn(r.Body)
	}
	return r.digest
}

// clockDriftSlack is how far, in milliseconds, state time and the client's clock may drift apart
// between two tries of a request, on top of a 10 % allowance.
const clockDriftSlack = 5000

// Propose commits one command and advances r.Index to its log index. A command that exceeds the
// work budget of one log entry is continued in further entries. An error means that r.Storage refused
// the command, or that the cluster failed to commit it or the rest of it. A rejection by the state
// machine is reported in the result.
func (r *Request) Propose(ctx context.Context, core State, e state.Envelope, blobs ...state.Blob) (state.Result, error) {
	if e.RequestID == (state.RequestID{}) {
		e.RequestID = r.newID() // without an ID, the command would escape the limits on users
	}
	if err := r.admitGrowth(core, &e, blobs); err != nil {
		return state.Result{}, err
	}
	return r.complete(ctx, core, state.Result{Code: state.Incomplete}, e, blobs...)
}

// complete proposes e for as long as its result is Incomplete, and returns the sum of its results.
func (r *Request) complete(ctx context.Context, core State, sum state.Result, e state.Envelope, blobs ...state.Blob) (state.Result, error) {
	for sum.Code == state.Incomplete {
		result, index, err := core.Propose(ctx, e, blobs...)
		if err != nil {
			return result, commitError(err)
		}
		r.noteCommit(index, result)
		result.Jobs = append(sum.Jobs, result.Jobs...)
		result.Skipped = append(sum.Skipped, result.Skipped...)
		sum = result
	}
	return sum, nil
}

func commitError(err error) error {
	if _, ok := errors.AsType[*api.Error](err); ok {
		return err
	}
	return api.Errorf(api.ErrInternal, "%v", err)
}

// noteCommit advances r.Index to the index at which commands have had the given results.
func (r *Request) noteCommit(index uint64, results ...state.Result) {
	isAccepted := func(res state.Result) bool { return res.Code == state.OK || res.Code == state.Incomplete }
	isRefused := r.Index == r.refusedAt && !slices.ContainsFunc(results, isAccepted)
	r.Index = max(r.Index, index)
	if isRefused {
		r.refusedAt = r.Index
	}
}

// WasRefused reports whether the state machine has refused all commands of the request, which has thus changed nothing.
func (r *Request) WasRefused() bool { return r.Index != 0 && r.Index == r.refusedAt }

// admitGrowth charges the caller for what the command in e and its blobs add to the controllers' disks.
func (r *Request) admitGrowth(core State, e *state.Envelope, blobs []state.Blob) error {
	if !r.paysForStorage(core) {
		return nil
	}
	snap := core.Snapshot()
	growth, err := snap.Growth(e)
	if err != nil {
		return err
	}
	blobBytes := 0
	for _, blob := range blobs {
		if snap.BlobRefs(blob.Hash) == 0 {
			blobBytes += len(blob.Data)
		}
	}
	if growth != (state.Growth{}) {
		if err := r.Storage.Admit(snap, r.Caller.UID, growth.Excess, blobBytes, core.Now().Std()); err != nil {
			return err
		}
	}
	return r.Storage.AdmitCommand(r.Caller.UID, wire.Size(e)+blobBytes, e.Kind == state.KindTerminate)
}

// AdmitExcess charges the caller for new records that exceed ordinary ones by excess bytes, and fails if the disk is
// low. Propose does this by itself.
func (r *Request) AdmitExcess(core State, excess int) error {
	if !r.paysForStorage(core) {
		return nil
	}
	return r.Storage.Admit(core.Snapshot(), r.Caller.UID, excess, 0, core.Now().Std())
}

func (r *Request) paysForStorage(core State) bool {
	return r.Storage != nil && !r.IsOperator(core.Snapshot())
}

func (r *Request) newID() state.RequestID {
	if r.NewID != nil {
		return r.NewID()
	}
	return api.NewRequestID()
}

// RecordAudit writes an audit record for an action that involves no state command, such as a
// signal. Call it before the action and skip the action if it fails. n distinguishes several
// records of one request (see CommandID).
func (r *Request) RecordAudit(ctx context.Context, core State, commandLine string, n int, parts ...accounting.AuditPart) error {
	e := r.NewAuditedEnvelope(core, &state.AuditEvent{Parts: parts}, commandLine)
	e.RequestID = r.CommandID(n)
	result, err := r.Propose(ctx, core, e)
	if err != nil {
		return err
	}
	return ResultError(result)
}

// CommandID returns the deduplication ID for the nth command of a request, counted from 0. Every
// retry yields the same IDs. The client chooses the request ID, so the result also depends on the
// user and the method: no request can get the stored result of another user or method. It returns
// the zero ID if the request has none.
func (r *Request) CommandID(n int) state.RequestID {
	return r.DerivedID(binary.BigEndian.AppendUint64(nil, uint64(n)))
}

// DerivedID is like CommandID for a command that is identified by key instead of by its position.
func (r *Request) DerivedID(key []byte) state.RequestID {
	if r.RequestID == (state.RequestID{}) {
		return state.RequestID{}
	}
	uid := binary.BigEndian.AppendUint32(nil, r.Caller.UID)
	names := []byte(r.Method + "\x00" + r.Caller.User + "\x00")
	sum := sha256.Sum256(slices.Concat(r.RequestID[:], uid, names, key))
	return state.RequestID(sum[:])
}
