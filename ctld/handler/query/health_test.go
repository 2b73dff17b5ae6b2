package query

import (
	"context"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// outboxCore serves the health history from the outbox.
type outboxCore struct{ *handlertest.Core }

func (c outboxCore) Ledger() service.Ledger { return outboxLedger{snap: c.Snapshot()} }

func (outboxCore) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }

type outboxLedger struct {
	service.Ledger
	snap *state.Snapshot
}

func (l outboxLedger) HealthHistory(_ context.Context, _, _ job.Time, f func(uint64, *health.Transition) bool) error {
	for number, r := range l.snap.Outbox(0) {
		if r.Health != nil && !f(number, r.Health) {
			break
		}
	}
	return nil
}

func TestListHealth_RespectsPrivateData(t *testing.T) {
	for _, test := range []struct {
		private                   string
		denied, history, evidence bool
	}{
		{private: "usage", history: true, evidence: true},
		{private: "jobs", history: true},
		{private: "events", evidence: true},
		{private: "nodes", denied: true},
	} {
		t.Run(test.private, func(t *testing.T) {
			c := handlertest.NewFromConfig(t, "[[node]]\nnames = \"n1\"\ncpus = 1\nmemory = 100\n[policy]\nprivate_data = \""+test.private+"\"\n")
			finding := health.Finding{Check: health.CheckLeftover, Severity: health.SeverityDegraded, Evidence: "pid 7, train.py"}
			c.MustApply(t, &state.HealthReport{Node: "n1", Report: health.Report{Active: []health.Finding{finding}}})
			var history, evidence bool
			r := &service.Request{Call: api.Call{Body: wire.Encode(nil, &api.HealthQuery{Limit: 10})}, Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "user"}}
			r.Send = func(chunk []byte) error {
				var list api.HealthList
				err := wire.Decode(chunk, &list)
				for _, n := range list.Nodes {
					evidence = evidence || n.Status.Conditions[0].Finding.Evidence != ""
				}
				for _, transition := range list.History {
					history = true
					evidence = evidence || transition.Condition.Finding.Evidence != ""
				}
				return err
			}
			denied := serve(t.Context(), outboxCore{c}, api.MethodHealth, r) != nil
			if denied != test.denied || history != test.history || evidence != test.evidence {
				t.Errorf("denied %t, history %t, evidence %t; want %+v", denied, history, evidence, test)
			}
		})
	}
}
