//go:build full

package ctld

import (
	"bytes"
	"io"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/store/restore"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
)

// A job record that is larger than a frame and than a request message survives being listed,
// copied to another controller's ledger, backed up and restored.
func TestLargeJobRecord_IsReadBack(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	leader, _ := tc.waitLeader()
	n1 := tc.connectNode("n1", "c1")
	n1.ackConfig(tc)
	id, _ := tc.submit(1, "c1")
	tc.waitFor("the job is launched", func() bool { return n1.hasReceived(isLaunchOf(id)) })
	const steps = 33
	text := strings.Repeat("x", 1<<20)
	step := job.Step{Dist: text, Nodes: []job.NodeID{leader.Snapshot().NodeByName("n1").ID}, Parts: []job.StepPart{{}}}
	for i := range job.StepID(steps) {
		results, _, err := leader.store.ProposeAll(t.Context(), []state.Envelope{
			state.NewEnvelope(&state.StepCreate{Job: id, Step: step}, state.Actor{}, state.RequestID{}),
			state.NewEnvelope(&state.StepEnd{Job: id, Step: i}, state.Actor{}, state.RequestID{}),
		})
		if err != nil || results[0].Code != state.OK {
			t.Fatalf("step %d: %v, %v", i, results, err)
		}
	}
	n1.finish(tc, id, 0)
	tc.runJobs(n1, 2, 0)
	client := tc.client(identity.Controller, "c1", "c1")

	chunks, end := call(t, client, alice, api.Call{Method: api.MethodAccounting.Name},
		&api.AcctQuery{Filter: api.JobQuery{Fields: api.JobAll, AnyState: true, Jobs: []api.JobRef{{ID: id}}}})
	var list api.JobList
	for _, b := range chunks {
		if err := wire.Decode(b, &list); err != nil || len(b) >= api.MaxFrame {
			t.Fatalf("accounting: chunk of %d bytes, error %v", len(b), err)
		}
	}
	if end.Err != nil || len(list.Jobs) != 1 || len(list.Jobs[0].Steps) != steps || list.Jobs[0].Steps[steps-1].Dist != text {
		t.Fatalf("accounting: %d jobs, error %v; want one job with %d whole steps", len(list.Jobs), end.Err, steps)
	}

	records := leader.ledger.Last()
	stream, err := client.Ledger(t.Context(), &pb.LedgerRequest{First: 1, Last: records})
	for err == nil {
		_, err = stream.Recv()
	}
	if err != io.EOF {
		t.Errorf("copy the ledger: %v", err)
	}

	chunks, end = call(t, client, api.Caller{User: "root"}, api.Call{Method: api.MethodBackup.Name}, nil)
	if end.Err != nil {
		t.Fatalf("backup: %v", end.Err)
	}
	var file bytes.Buffer
	w, err := restore.NewWriter(&file)
	for i := 0; err == nil && i < len(chunks); i++ {
		err = w.Add(chunks[i])
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	result, err := restore.Restore(t.Context(), &file, restore.RestoreOptions{
		Name: "c1", Data: filepath.Join(dir, "data"), Config: filepath.Join(dir, "cluster.toml"), Log: slog.New(slog.DiscardHandler),
	})
	if err != nil || result.Records != records {
		t.Errorf("restore: %+v, %v; want %d records", result, err, records)
	}
}
