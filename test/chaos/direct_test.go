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
	"muster/internal/wire"
	"muster/job"
	"muster/test/cluster"
)

// direct are connections of the test to each controller. Other than an agent, it asks
// the one that it was told to and no other: also one that believes wrongly that it leads.
type direct struct {
	controllers map[string]pb.ControllerClient
	who         api.Caller
}

// newDirect connects as the login host of a throw-away cluster.
func newDirect(t *testing.T, c *cluster.Cluster, ports map[string]string) *direct {
	t.Helper()
	id, err := identity.Load(filepath.Join(c.Dir, "login", "certs"))
	must(t, err)
	me, err := user.Current()
	must(t, err)
	uid, err := strconv.ParseUint(me.Uid, 10, 32)
	must(t, err)
	gid, err := strconv.ParseUint(me.Gid, 10, 32)
	must(t, err)
	d := &direct{controllers: map[string]pb.ControllerClient{},
		who: api.Caller{UID: uint32(uid), GID: uint32(gid), User: me.Username, Host: "login"}}
	for name, port := range ports {
		conn, err := rpc.Dial(id, "127.0.0.1:"+port)
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		d.controllers[name] = pb.NewControllerClient(conn)
	}
	return d
}

// errNobodyKnows is that of a call without an answer.
var errNobodyKnows = errors.New("no answer")

// call asks one controller. An error of the cluster is an *api.Error.
func (d *direct) call(ctx context.Context, controller string, r api.Call) ([][]byte, error) {
	r.Version = api.Version
	stream, err := d.controllers[controller].Call(ctx, &pb.CallRequest{Call: wire.Encode(nil, &r), Caller: wire.Encode(nil, &d.who)})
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
	return chunks, errors.Join(errNobodyKnows, err)
}

// read looks at a job.
func (d *direct) read(ctx context.Context, controller, id string) (view, error) {
	number, err := strconv.ParseUint(id, 10, 32)
	if err != nil {
		return view{}, err
	}
	query := &api.JobQuery{AnyState: true, Fields: api.JobRequest, Jobs: []api.JobRef{{ID: job.ID(number)}}}
	chunks, err := d.call(ctx, controller, api.Call{Method: api.MethodJobs, Read: api.ReadLinearizable, Body: wire.Encode(nil, query)})
	if err != nil {
		return view{}, err
	}
	for _, chunk := range chunks {
		var list api.JobList
		if err := wire.Decode(chunk, &list); err != nil {
			return view{}, err
		}
		for _, j := range list.Jobs {
			v := view{there: true, held: j.Held != 0, cancelled: j.State == job.Cancelled, comment: j.Request.Comment}
			v.held = v.held && !v.cancelled
			return v, nil
		}
	}
	return view{}, nil
}

// change makes one try of a change. refused tells whether the job had ended.
func (d *direct) change(ctx context.Context, controller string, s step, id [16]byte, first time.Time) (refused bool, err error) {
	r := api.Call{RequestID: id, FirstTry: first.UnixMilli(), AgeMS: uint64(time.Since(first).Milliseconds())}
	var reply api.ChangeReply
	var cancelled api.CancelReply
	var into wire.Message = &reply
	switch s.verb {
	case "comment":
		r.Method = api.MethodUpdateJob
		r.Body = wire.Encode(nil, &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "JobId", Value: s.job}, {Name: "Comment", Value: s.value}}})
	case "hold", "release":
		r.Method = api.MethodControlJob
		r.Body = wire.Encode(nil, &api.ControlRequest{Verb: s.verb, Jobs: []string{s.job}})
	case "cancel":
		r.Method = api.MethodCancel
		r.Body = wire.Encode(nil, &api.CancelRequest{Jobs: []string{s.job}})
		into = &cancelled
	}
	chunks, err := d.call(ctx, controller, r)
	var told *api.Error
	if errors.As(err, &told) && ended(told.Text) {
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
	if len(reply.Failures) > 0 && !ended(reply.Failures[0].Text) {
		return false, fmt.Errorf("%w: %s", errNobodyKnows, reply.Failures[0].Text)
	}
	return len(reply.Failures) > 0, nil
}

// ended tells whether a refusal says that the job has ended, or that there is none.
func ended(text string) bool {
	text = strings.ToLower(text)
	return strings.Contains(text, "finished") || strings.Contains(text, "invalid job id")
}
