package ctld

import (
	"bytes"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/job"
)

// runJobs runs count jobs to completion and waits until their records have left the outbox.
func (tc *testCluster) runJobs(n *fakeNode, first byte, count int) {
	tc.t.Helper()
	leader, _ := tc.waitLeader()
	for i := range count {
		id, _ := tc.submit(first+byte(i), leader.cfg.Name)
		tc.waitFor("the job is launched", func() bool { return n.hasReceived(isLaunchOf(id)) })
		n.finish(tc, id, 0)
	}
	tc.waitFor("all outboxes are empty", func() bool {
		for _, c := range tc.running {
			if first, next := c.Snapshot().OutboxRange(); first != next {
				return false
			}
		}
		return true
	})
}

// loseLedger restarts a controller without its ledger, and returns the path that the ledger was
// moved to.
func (tc *testCluster) loseLedger(name string) (movedTo string) {
	tc.t.Helper()
	tc.stop(name)
	movedTo = filepath.Join(tc.dir, "kept-"+name)
	if err := os.Rename(filepath.Join(tc.dir, name, "ledger"), movedTo); err != nil {
		tc.t.Fatal(err)
	}
	tc.start(name)
	return movedTo
}

func TestLedger_RestoredFromPeers(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 3)
	tc.start(tc.names...)
	leader, followers := tc.waitLeader()
	name := followers[0].cfg.Name
	other := followers[1].cfg.Name
	n1 := tc.connectNode("n1", leader.cfg.Name)
	n1.ackConfig(tc)
	tc.runJobs(n1, 1, 5)
	tc.loseLedger(name)
	tc.waitFor("the ledger is restored", func() bool { return tc.running[name].ledger.Last() >= 5 })
	tc.runJobs(n1, 10, 1)
	onDisk := func(name string) (all [][]byte) {
		err := tc.running[name].ledger.ReadEncoded(t.Context(), 1, 6, func(_ uint64, part [][]byte) error {
			for _, b := range part {
				all = append(all, bytes.Clone(b))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	if got, want := onDisk(name), onDisk(other); len(got) != 6 || !reflect.DeepEqual(got, want) {
		t.Errorf("the restored ledger (%d records) differs from another controller's (%d), want 6 equal records", len(got), len(want))
	}
	found := 0
	err := tc.running[name].ledger.Scan(t.Context(), tc.running[name].Snapshot(), accounting.Scan{}, func(*job.Job) bool {
		found++
		return true
	})
	if err != nil || found != 6 {
		t.Errorf("%d records (%v), want 6", found, err)
	}
}

// No controller can supply the missing records here. A query must then fail with an error that
// makes the agent try another controller, not return an incomplete list.
func TestLedger_IncompleteIsUnavailable(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	tc.start("c1")
	tc.waitLeader()
	n1 := tc.connectNode("n1", "c1")
	n1.ackConfig(tc)
	tc.runJobs(n1, 1, 2)
	acct := func() ([][]byte, *api.End) {
		tc.waitLeader()
		return call(t, tc.client(identity.Login, "login", "c1"), alice, api.Call{Method: api.MethodAccounting.Name}, &api.AcctQuery{})
	}
	kept := tc.loseLedger("c1")
	chunks, end := acct()
	if end.Err == nil || end.Err.Kind != api.ErrUnavailable || !strings.Contains(end.Err.Text, "catching up: 2 finished jobs") || len(chunks) > 0 {
		t.Errorf("accounting without records: %d chunks, %+v", len(chunks), end.Err)
	}
	if code, body := httpGet(t, tc.running["c1"].webHandler(), "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "catching up: 2 finished jobs") {
		t.Errorf("/readyz without records: got %d %q, want 503 because the ledger is catching up", code, body)
	}
	tc.stop("c1")
	dir := filepath.Join(tc.dir, "c1", "ledger")
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(kept, dir); err != nil {
		t.Fatal(err)
	}
	tc.start("c1")
	if chunks, end := acct(); end.Err != nil || len(chunks) == 0 {
		t.Errorf("accounting with the records restored: %d chunks, %+v", len(chunks), end.Err)
	}
}
