package readmodel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/ctld/nodes/nodecmd"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/job"
	"muster/job/failure"
	"muster/slurm/env"
	"muster/slurm/format"
	"muster/state"
)

// maxOutputNodes bounds the nodes that one request tries to read a file on.
const maxOutputNodes = 3

// OutputPath returns the path of an output file as the job's node computes it.
func OutputPath(record *api.JobRecord, path func(*api.JobRecord, bool) string, expand bool) string {
	onNode := *record
	onNode.BatchHost, _, _ = strings.Cut(record.BatchHost, ".")
	return path(&onNode, expand)
}

// OutputIdentity returns a request with the identity that a caller reads a job's output with. The job's owner chooses
// the path, so root gets only the owner's rights.
func OutputIdentity(caller *api.Caller, owner *job.Owner) *pb.OutputRequest {
	if caller.UID != 0 {
		return &pb.OutputRequest{Uid: caller.UID, Gid: caller.GID, User: caller.User}
	}
	return &pb.OutputRequest{Uid: owner.UID, Gid: owner.GID, User: owner.User, IsRootsOwn: owner.UID == 0}
}

// ReadOnAnyNode reads a file on the node of a job that wrote it. If that fails, it tries other nodes,
// which may share the file system.
func ReadOnAnyNode(ctx context.Context, core service.Core, snap *state.Snapshot, record *api.JobRecord, writer string, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	var cause error
	if snap.NodeByName(writer).IsResponsive() {
		chunk, err := nodecmd.ReadOutput(request).Send(ctx, core, writer)
		if err == nil {
			return chunk, nil
		}
		cause = err
	}
	for _, node := range FallbackNodes(snap, record, writer) {
		chunk, err := nodecmd.ReadOutput(request).Send(ctx, core, node)
		if err == nil && chunk.Status != pb.OutputChunk_STATUS_MISSING {
			return chunk, nil
		}
	}
	if rejection, ok := errors.AsType[*api.Error](cause); ok && rejection.Kind == api.ErrUnavailable {
		return nil, cause // httprpc retries, in case the leader has changed
	}
	failure := &api.Error{Kind: api.ErrBusy, Text: fmt.Sprintf("cannot read %s on node %s or on another node", english.Printable(string(request.Path)), writer)}
	failure.Hint = "the node is not responding; retry later"
	if cause != nil {
		failure.Hint = cause.Error()
	}
	return nil, failure
}

// FallbackNodes returns a few other nodes of the job or, after these, of its partition.
func FallbackNodes(snap *state.Snapshot, record *api.JobRecord, writer string) []string {
	var candidates []job.NodeID
	for i := range record.Alloc.Nodes {
		candidates = append(candidates, record.Alloc.Nodes[i].Node)
	}
	if p := snap.Partition(record.Partition); p != nil {
		candidates = append(candidates, p.Nodes...)
	}
	var names []string
	for _, id := range candidates {
		n := snap.Node(id)
		if n != nil && n.IsReady() && n.Name != writer && !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
		if len(names) == maxOutputNodes-1 {
			break
		}
	}
	return names
}

// Bounds on the look at a job's output for an explanation.
const (
	finalOutputBytes   = 32 << 10
	finalOutputTimeout = 2 * time.Second
	// lateOutput allows for the clock of a file server, and for the time that a canceled job takes to end.
	lateOutput = 5 * time.Second
)

// examineOutput analyzes the end of the output of a script, or returns nil if the caller may not read it. Nodes examine only the
// scripts that fail, so that the others cost nothing until their owner asks. It needs the leader.
func (v *Jobs) examineOutput(ctx context.Context, r *service.Request, j *job.Job) (*job.Finding, error) {
	record := NewJobs(v.core, v.snap, api.JobRequest|api.JobAllocated).Record(j)
	if !MayQuoteOutput(v.snap, r, j) || j.Request.Interactive || j.Imported || j.Het.Offset > 0 || record.BatchHost == "" {
		return nil, nil
	}
	if r.OnFollower {
		return nil, service.ErrNeedsLeader
	}
	record.Name = j.NameAtLaunch()
	request := OutputIdentity(&r.Caller, j.Owner)
	request.Path = []byte(cmp.Or(OutputPath(record, format.StderrPath, true), OutputPath(record, format.StdoutPath, true)))
	request.Offset = -1
	request.Limit = finalOutputBytes
	ctx, cancel := context.WithTimeout(ctx, finalOutputTimeout)
	defer cancel()
	chunk, err := ReadOnAnyNode(ctx, v.core, v.snap, record, record.BatchHost, request)
	if err != nil || chunk.Status == pb.OutputChunk_STATUS_BUSY {
		return &job.Finding{IsUnread: true}, nil
	}
	written := job.Time(chunk.ModifiedMs)
	if written.Add(time.Second) < j.Times.AttemptStart() || j.HasOutcome() && written > j.Times.End.Add(lateOutput) { // by another run
		return nil, nil
	}
	analyzer, err := failure.NewAnalyzer(v.snap.Cluster().FailureSignatures)
	if err != nil {
		return nil, err
	}
	pattern := cmp.Or(j.Request.Batch.Stderr, j.Request.Batch.Stdout)
	return new(analyzer.Analyze(&failure.Process{
		Exit:     failure.Exit{IsStopped: j.HasOutcome() && j.State != job.Completed},
		IsScript: true, IsShared: pattern != "" && !env.PatternNamesJob(pattern),
		Streams: []failure.Stream{{Tail: chunk.Data, IsPartial: chunk.Offset > 0}},
	})), nil
}

// MayQuoteOutput reports whether an explanation may quote the output of j. Only the owner and root see that, because a
// controller cannot tell who else may read the file.
func MayQuoteOutput(snap *state.Snapshot, r *service.Request, j *job.Job) bool {
	return r.AccessTo(snap, j.Owner.UID, j.Owner.User) == service.EnvironmentAccess
}

// CheckedFailure returns a failure that a user's process has reported, without any text of theirs that other users
// would see. f may be nil.
func CheckedFailure(snap *state.Snapshot, f *job.Failure) *job.Failure {
	if f == nil {
		return nil
	}
	check := func(node *string, finding *job.Finding) {
		if snap.NodeByName(*node) == nil {
			*node = ""
		}
		failure.DropUnknown(finding, snap.Cluster().FailureSignatures)
	}
	f = f.Bounded()
	check(&f.Node, &f.Finding)
	if f.Other != nil {
		check(&f.Other.Node, &f.Other.Finding)
	}
	return f
}
