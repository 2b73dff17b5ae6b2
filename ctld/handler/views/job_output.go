package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"muster/api"
	"muster/api/pb"
	"muster/api/slurm/format"
	v1 "muster/api/v1"
	"muster/ctld/nodecmd"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// maxOutputNodes bounds the nodes that one request tries to read a file on.
const maxOutputNodes = 3

// nobodyID is the UID and GID of the user "nobody".
const nobodyID = 65534

func mayReadOutput(r *service.Request, snap *state.Snapshot, j *job.Job) bool {
	return r.Caller.UID == j.Owner.UID || r.IsOperator(snap)
}

// outputPath returns the path of an output file as the job's node computes it.
func outputPath(record *api.JobRecord, path func(*api.JobRecord, bool) string, expand bool) string {
	onNode := *record
	onNode.BatchHost, _, _ = strings.Cut(record.BatchHost, ".")
	return path(&onNode, expand)
}

// outputIdentity returns a request with the identity that a caller reads a job's output with. The job's
// owner chooses the path, so it is never opened as root: root gets the rights of the owner, or of nobody
// for its own jobs.
func outputIdentity(caller *api.Caller, owner *job.Owner) *pb.OutputRequest {
	switch {
	case caller.UID != 0:
		return &pb.OutputRequest{Uid: caller.UID, Gid: caller.GID}
	case owner.UID != 0:
		return &pb.OutputRequest{Uid: owner.UID, Gid: owner.GID}
	}
	return &pb.OutputRequest{Uid: nobodyID, Gid: nobodyID}
}

func readJobOutput(ctx context.Context, core service.Core, r *service.Request, q *v1.JobOutputQuery) (*v1.JobOutput, error) {
	if q.Limit < utf8.UTFMax || q.Limit > v1.MaxJobOutputBytes || q.Stream != "stdout" && q.Stream != "stderr" {
		return nil, api.Errorf(api.ErrInvalid, "the stream must be stdout or stderr, and the limit from %d to %d bytes", utf8.UTFMax, v1.MaxJobOutputBytes)
	}
	found, err := findSingleJob(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	latest := found.latest()
	switch {
	case !mayReadOutput(r, found.snap, latest):
		return nil, api.Errorf(api.ErrDenied, "only the owner of job %s and operators may read its output", q.ID)
	case latest.Request.Interactive:
		return nil, api.Errorf(api.ErrState, "job %s has no output file, because it has no batch script", q.ID)
	}
	j := lastStartedAttempt(found.attempts)
	record := found.reader.Record(j)
	hasStarted := record.BatchHost != ""
	output := &v1.JobOutput{Path: outputPath(record, format.StdoutPath, hasStarted), Complete: latest.IsTerminal()}
	if stderr := outputPath(record, format.StderrPath, hasStarted); q.Stream == "stderr" && stderr != "" {
		output.Path = stderr
	}
	if !hasStarted {
		return output, nil
	}

	request := outputIdentity(&r.Caller, j.Owner)
	request.Path = []byte(output.Path)
	request.Offset = q.Offset
	request.Limit = q.Limit
	chunk, err := readOnAnyNode(ctx, core, found.snap, record, request)
	if err != nil {
		return nil, err
	}
	switch chunk.Status {
	case pb.OutputChunk_STATUS_OK:
		fillOutput(output, chunk, q.Offset)
	case pb.OutputChunk_STATUS_MISSING:
	case pb.OutputChunk_STATUS_DENIED:
		hint := fmt.Sprintf("the file is read with the rights of UID %d", request.Uid)
		return nil, &api.Error{Kind: api.ErrDenied, Text: "permission denied for " + output.Path, Hint: hint}
	case pb.OutputChunk_STATUS_NOT_REGULAR:
		return nil, api.Errorf(api.ErrState, "%s is not a regular file", output.Path)
	default:
		return nil, &api.Error{Kind: api.ErrBusy, Text: "cannot read " + output.Path + " now", Hint: "the file system is slow, or too many reads are in progress; retry later"}
	}
	return output, nil
}

// lastStartedAttempt returns the last attempt that had nodes, or else the last attempt.
func lastStartedAttempt(attempts []*job.Job) *job.Job {
	for _, j := range slices.Backward(attempts) {
		if len(workingShares(j)) > 0 {
			return j
		}
	}
	return attempts[len(attempts)-1]
}

// readOnAnyNode reads a file on the node that ran the batch script. If that fails, it tries other nodes,
// which may share the file system.
func readOnAnyNode(ctx context.Context, core service.Core, snap *state.Snapshot, record *api.JobRecord, request *pb.OutputRequest) (*pb.OutputChunk, error) {
	var cause error
	if isResponsive(snap.NodeByName(record.BatchHost)) {
		chunk, err := nodecmd.ReadOutput(request).Send(ctx, core, record.BatchHost)
		if err == nil {
			return chunk, nil
		}
		cause = err
	}
	for _, node := range fallbackNodes(snap, record) {
		chunk, err := nodecmd.ReadOutput(request).Send(ctx, core, node)
		if err == nil && chunk.Status != pb.OutputChunk_STATUS_MISSING {
			return chunk, nil
		}
	}
	if rejection, ok := errors.AsType[*api.Error](cause); ok && rejection.Kind == api.ErrUnavailable {
		return nil, cause // the gateway retries, in case the leader has changed
	}
	failure := &api.Error{Kind: api.ErrBusy, Text: fmt.Sprintf("cannot read %s on node %s or on another node", request.Path, record.BatchHost)}
	failure.Hint = "the node is not responding; retry later"
	if cause != nil {
		failure.Hint = cause.Error()
	}
	return nil, failure
}

func isResponsive(n *partition.Node) bool {
	return n != nil && !n.IsOff() && n.Flags&partition.NodeNotResponding == 0
}

// fallbackNodes returns a few other nodes of the job or, after these, of its partition.
func fallbackNodes(snap *state.Snapshot, record *api.JobRecord) []string {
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
		if n != nil && n.IsReady() && n.Name != record.BatchHost && !slices.Contains(names, n.Name) {
			names = append(names, n.Name)
		}
		if len(names) == maxOutputNodes-1 {
			break
		}
	}
	return names
}

// fillOutput copies a chunk to output. It leaves out the characters that the chunk's ends cut through.
func fillOutput(output *v1.JobOutput, chunk *pb.OutputChunk, requested int64) {
	data := chunk.Data
	output.Exists = true
	output.Size = chunk.Size
	output.Offset = chunk.Offset
	output.Truncated = requested > chunk.Size
	output.Complete = output.Complete && chunk.Offset+int64(len(data)) == chunk.Size
	if chunk.Offset != requested && chunk.Offset > 0 {
		for n := 1; n < utf8.UTFMax && len(data) > 0 && !utf8.RuneStart(data[0]); n++ {
			data = data[1:]
			output.Offset++
		}
	}
	if !output.Complete {
		data = withoutPartialRune(data)
	}
	output.NextOffset = output.Offset + int64(len(data))
	output.Text = strings.ToValidUTF8(string(data), string(utf8.RuneError))
}

func withoutPartialRune(data []byte) []byte {
	for start := len(data) - 1; start >= max(len(data)-utf8.UTFMax+1, 0); start-- {
		if !utf8.FullRune(data[start:]) {
			return data[:start]
		}
	}
	return data
}
