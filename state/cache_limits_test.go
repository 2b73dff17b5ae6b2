package state

import (
	"bytes"
	"strings"
	"testing"

	"muster/accounting"
	"muster/job"
)

// Relative QOS limits are percentages of the cluster, or of the partition that uses the QOS. A
// restored replica enforces the same limits.
func TestRelativeLimits(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{Flags: accounting.Relative, Limits: accounting.Limits{GrpTRES: accounting.TRESList{{Name: "cpu", Count: 13}}}}, accounting.Limits{})
	a := h.submit(withQOS)
	b := h.submit(withQOS)
	c := h.submit(withQOS)
	h.start(a, "n1")
	h.start(b, "n2") // 13% of 16 CPUs is 2
	refused := func(m *harness) {
		t.Helper()
		if res := m.do(m.startCmd(c, job.NoTask, 0, "n3")); res.Code != NoLongerFits || !strings.Contains(res.Text, "QOSGrpCpuLimit") {
			t.Errorf("got %+v", res)
		}
	}
	refused(h)
	again := &harness{t: t, m: New(), now: h.now, index: h.index, actor: h.actor}
	if err := again.m.Restore(bytes.NewReader(encodeSnapshot(t, h.m.Snapshot()))); err != nil {
		t.Fatal(err)
	}
	refused(again)
	// Attach the QOS to a partition with a single node of 4 CPUs.
	p := *h.m.Snapshot().Partition("fenced")
	p.QOS = "q"
	p.Nodes = p.Nodes[:1]
	p.NodeList = "n1"
	h.must(&SetPartition{Value: p})
	if got, _ := h.m.Snapshot().Rules().Registry.LookupQOS("q").Limits.GrpTRES.Get("cpu"); got != 0 {
		t.Errorf("13%% of the four CPUs of a partition are %d, want 0", got)
	}
	if got, _ := h.m.Snapshot().Registry().LookupQOS("q").Limits.GrpTRES.Get("cpu"); got != 13 {
		t.Errorf("stored limit = %d, want 13", got)
	}
}
