package chaos

import (
	"context"
	"errors"
	"fmt"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/test/framework/cluster"
)

// directClient holds a connection to each controller. Unlike an agent, it sends a request only to
// the named controller, even one that wrongly believes it is the leader.
type directClient struct {
	controllers map[string]pb.ControllerClient
	caller      api.Caller
}

// newDirectClient connects to the controllers of a test cluster with the login host's identity.
// ports maps controller names to ports.
func newDirectClient(t *testing.T, c *cluster.Cluster, ports map[string]string) *directClient {
	t.Helper()
	id, err := identity.Load(filepath.Join(c.Dir, "login", "certs"))
	must(t, err)
	me, err := user.Current()
	must(t, err)
	uid, err := strconv.ParseUint(me.Uid, 10, 32)
	must(t, err)
	gid, err := strconv.ParseUint(me.Gid, 10, 32)
	must(t, err)
	d := &directClient{controllers: map[string]pb.ControllerClient{},
		caller: api.Caller{UID: uint32(uid), GID: uint32(gid), User: me.Username, Host: "login"}}
	for name, port := range ports {
		conn, err := rpc.NewTransport(id).Dial("127.0.0.1:" + port)
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		d.controllers[name] = pb.NewControllerClient(conn)
	}
	return d
}

// errOutcomeUnknown marks an RPC that may or may not have taken effect.
var errOutcomeUnknown = errors.New("outcome unknown")

// call sends one RPC to a controller and returns the chunks of the response. An error reported by
// the cluster is an *api.Error.
func (d *directClient) call(ctx context.Context, controller string, r api.Call) ([][]byte, error) {
	r.Version = version.Newest
	stream, err := d.controllers[controller].Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, &r), Caller: wire.Encode(nil, &d.caller)})
	var chunks [][]byte
	for err == nil {
		var m *pb.CallReply
		if m, err = stream.Recv(); err != nil {
			break
		}
		if m.End == nil {
			chunks = append(chunks, m.Chunk)
			continue
		}
		var end api.End
		if err := wire.Decode(m.End, &end); err != nil {
			return nil, err
		}
		if end.Err != nil {
			return nil, end.Err
		}
		return chunks, nil
	}
	return chunks, errors.Join(errOutcomeUnknown, err)
}

// read returns a job's state from a linearizable read, or the zero jobState if the job does not
// exist.
func (d *directClient) read(ctx context.Context, controller, id string) (jobState, error) {
	number, err := strconv.ParseUint(id, 10, 32)
	if err != nil {
		return jobState{}, err
	}
	query := &api.JobQuery{AnyState: true, Fields: api.JobRequest, Jobs: []api.JobRef{{ID: job.ID(number)}}}
	chunks, err := d.call(ctx, controller, api.Call{Method: api.MethodJobs.Name, Read: api.ReadLinearizable, Body: wire.Encode(nil, query)})
	if err != nil {
		return jobState{}, err
	}
	for _, chunk := range chunks {
		var list api.JobList
		if err := wire.Decode(chunk, &list); err != nil {
			return jobState{}, err
		}
		for _, j := range list.Jobs {
			v := jobState{exists: true, held: j.Held != 0, cancelled: j.State == job.Cancelled, comment: j.Request.Comment}
			v.held = v.held && !v.cancelled
			return v, nil
		}
	}
	return jobState{}, nil
}

// update sends op to a controller once. refused reports whether the controller rejected it because
// the job has finished or does not exist.
func (d *directClient) update(ctx context.Context, controller string, op jobOp, id [16]byte, firstTry time.Time) (refused bool, err error) {
	r := api.Call{RequestID: id, FirstTry: firstTry.UnixMilli(), AgeMS: uint64(time.Since(firstTry).Milliseconds())}
	var reply api.ChangeReply
	var cancelled api.CancelReply
	var into wire.Message = &reply
	switch op.verb {
	case "comment":
		r.Method = api.MethodUpdateJob.Name
		r.Body = wire.Encode(nil, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: op.job}, {Name: "Comment", Value: op.value}}})
	case "hold", "release":
		r.Method = api.MethodControlJob.Name
		r.Body = wire.Encode(nil, &api.ControlRequest{Verb: op.verb, Jobs: []string{op.job}})
	case "cancel":
		r.Method = api.MethodCancel.Name
		r.Body = wire.Encode(nil, &api.CancelRequest{Jobs: []string{op.job}})
		into = &cancelled
	}
	chunks, err := d.call(ctx, controller, r)
	var apiErr *api.Error
	if errors.As(err, &apiErr) && isJobGoneError(apiErr.Text) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	for _, chunk := range chunks {
		if err := wire.Decode(chunk, into); err != nil {
			return false, err
		}
	}
	if len(reply.Failures) > 0 && !isJobGoneError(reply.Failures[0].Text) {
		return false, fmt.Errorf("%w: %s", errOutcomeUnknown, reply.Failures[0].Text)
	}
	return len(reply.Failures) > 0, nil
}

// isJobGoneError reports whether an error text says that the job has finished or does not exist.
func isJobGoneError(text string) bool {
	text = strings.ToLower(text)
	return strings.Contains(text, "finished") || strings.Contains(text, "invalid job id")
}
