package hostilenode

import (
	"strings"
	"testing"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/internal/wire"
	"muster/test/framework/cluster"
)

func TestGrant_IsUselessToTheStepsNodes(t *testing.T) {
	dir := t.TempDir()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2")
	c.MustRun(dir, "salloc", "--no-shell", "-N2")
	c.MustRun(dir, "srun", "--jobid=1", "-N2", "true") // both nodes have the job now
	thief := takeOver(t, c, "n2")
	c.MustRun(dir, "srun", "--jobid=1", "-N2", "--mpi=none", "true")

	start := thief.seen.Load()
	var grant api.Grant
	check(t, wire.Decode(start.Grant, &grant))
	conn, err := rpc.NewTransport(thief.id).DialNode(grant.Nodes[0].Name, grant.Nodes[0].Address)
	check(t, err)
	defer conn.Close()
	for name, resume := range map[string]*api.StepResume{"launch": nil, "resume": {NoLaunch: true}} {
		start.Resume = resume
		stream, err := pb.NewNodeClient(conn).Step(t.Context())
		check(t, err)
		check(t, stream.Send(&pb.StepStreamRequest{Start: wire.Encode(nil, start)}))
		reply, err := stream.Recv()
		check(t, err)
		var event api.StepEvent
		check(t, wire.Decode(reply.Event, &event))
		if !strings.Contains(event.Lost, "is for use by login/") {
			t.Errorf("%s: got %+v, want a refusal of the host", name, event)
		}
	}
}
