package state

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

// mustExceed fails the test unless c is rejected with a text that contains limit.
func (h *harness) mustExceed(limit string, c Command) {
	h.t.Helper()
	if res := h.do(c); res.Code != Invalid || !strings.Contains(res.Text, limit) {
		h.t.Fatalf("%T: code %d %q, want an error that names %q", c, res.Code, res.Text, limit)
	}
}

func (h *harness) setQuotas(recordsMB, scriptsMB uint64) {
	h.t.Helper()
	c := testCluster("n1", "n2", "n3", "n4")
	c.Limits = settings.Limits{MaxUserRecordsMB: recordsMB, MaxUserScriptsMB: scriptsMB}
	h.must(&Configure{Cluster: c})
}

// checkRoundTrip restores the harness's state from a snapshot file and returns the file's size.
func (h *harness) checkRoundTrip() int {
	h.t.Helper()
	b := encodeSnapshot(h.t, h.m.Snapshot())
	checkSameSnapshots(h.t, h.m.Snapshot(), mustRestore(h.t, b).Snapshot())
	return len(b)
}

func largeStep(h *harness, id job.ID, size int) *StepCreate {
	step := stepOn(h, "n1", 0)
	step.Dist = strings.Repeat("x", size)
	return &StepCreate{Job: id, Attempt: h.job(id).Attempt.Number, Step: step}
}

func submitWith(edit func(*NewJob)) *Submit {
	n := newJob()
	edit(&n)
	return &Submit{Jobs: []NewJob{n}}
}

func TestStepCreate_LimitsBytesOfAllSteps(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	const size = 15 << 20
	for range MaxStepBytes / size {
		step := h.must(largeStep(h, id, size)).Step
		if step == 0 {
			h.mustExceed("running steps of job 1 would exceed the limit of 16 MiB", largeStep(h, id, 2<<20))
		}
		h.must(&StepEnd{Job: id, Step: step})
	}
	h.mustExceed("the steps of job 1 would exceed the limit of 64 MiB", largeStep(h, id, 5<<20))
	h.must(largeStep(h, id, 10))
	h.checkRoundTrip()
}

// A section is longer than a block both while the job runs and once its steps are in one record.
func TestRestore_SectionOfSeveralBlocks(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	for range 3 {
		h.must(&StepEnd{Job: id, Step: h.must(largeStep(h, id, maxBlockSize)).Step})
	}
	h.submit(nil)
	h.checkRoundTrip()
	h.exit(id, 0)
	h.checkRoundTrip()

	b := encodeSnapshot(t, h.m.Snapshot())
	b[len(b)/2] ^= 1
	if err := New().Restore(bytes.NewReader(b)); err == nil {
		t.Error("a corrupt block within a section was not detected")
	}
}

func TestWriteSnapshot_StoresLargeRequestOnce(t *testing.T) {
	h := newHarness(t)
	const size = 2 * sectionSize
	id := h.submit(func(n *NewJob) {
		n.Tasks = taskset.Range(0, 20)
		n.Request.SubmitLine = strings.Repeat("x", size)
		n.Owner.GroupNames = []string{strings.Repeat("g", size)}
	})
	for task := range 10 {
		h.cancel(Target{Job: id, Tasks: taskset.Of(task)})
	}
	if got := h.checkRoundTrip(); got > 3*size {
		t.Errorf("snapshot has %d bytes for one owner and one request of %d bytes each", got, size)
	}
}

func TestApply_RejectsOversizedRecords(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	text := strings.Repeat("x", maxObjectBytes)
	before := h.m.Snapshot().Hash()
	request := fmt.Sprint(MaxRequestBytes)
	h.mustExceed(request, submitWith(func(n *NewJob) { n.Request.Placement.Hint = text }))
	h.mustExceed(request, submitWith(func(n *NewJob) { n.Request.Batch.Args = make([]string, 100_000) }))
	h.mustExceed(request, &Update{Target: Target{Job: id}, Request: h.commented(id, text)})
	h.mustExceed(request, &SetCrontab{Table: Crontab{UID: 1000, Text: "x"}, Jobs: submitWith(func(n *NewJob) { n.Request.Cron.Spec = text }).Jobs})
	h.mustExceed("user and groups", submitWith(func(n *NewJob) { n.Owner.Group = text }))
	object := fmt.Sprint(maxObjectBytes)
	h.mustExceed(object, &SetReservation{Create: true, Value: partition.Reservation{Name: "r", Start: 1, End: 2, Users: []string{text}}})
	h.mustExceed(object, &SetPartition{Value: partition.Partition{Name: "main", AllowGroups: []string{text}}})
	h.mustExceed(object, &NodeRegister{Name: "n1", BootID: "boot2", OS: text})
	h.mustExceed(fmt.Sprint(maxRegistryRecordBytes), &UpdateRegistry{BaseSerial: h.m.Snapshot().Registry().Serial,
		Changes: []accounting.Change{{User: &accounting.User{Name: "u", WCKeys: []string{text}}}}})
	if h.m.Snapshot().Hash() != before {
		t.Error("a rejected command changed the state")
	}
}

func TestQuota_Records(t *testing.T) {
	h := newHarness(t)
	h.setQuotas(1, 0)
	const key = "limits.max_user_records"
	large := func(name string) func(*NewJob) {
		return func(n *NewJob) {
			n.Request.Name = name
			n.Request.SubmitLine = strings.Repeat("x", 400<<10)
		}
	}
	first := h.submit(large("a"))
	second := h.submit(large("b"))
	h.submit(large("b")) // shares the request of second
	h.mustExceed(key, submitWith(large("c")))
	h.submit(func(n *NewJob) {
		large("c")(n)
		n.Owner.UID++
	})

	// An update is charged only if the old request stays in use.
	h.must(&Update{Target: Target{Job: first}, Request: h.commented(first, "comment")})
	h.mustExceed(key, &Update{Target: Target{Job: second}, Request: h.commented(second, "comment")})

	running := h.submit(nil)
	h.start(running, "n1")
	h.must(largeStep(h, running, 150<<10))
	h.mustExceed(key, largeStep(h, running, 150<<10))
	h.checkRoundTrip()

	h.exit(running, 0)
	var ids []job.ID
	for j := range h.m.Snapshot().Jobs() {
		ids = append(ids, j.ID)
	}
	for _, id := range ids {
		h.cancel(Target{Job: id})
	}
	h.checkRoundTrip()
	_, next := h.m.Snapshot().OutboxRange()
	h.must(&AckOutbox{Through: next - 1})
	h.must(&Purge{Jobs: ids})
	if q := h.m.work.quotas; len(q.users)+len(q.refs) > 0 {
		t.Errorf("usage without any job is %v, want none", q.users)
	}
}

func TestQuota_Scripts(t *testing.T) {
	h := newHarness(t)
	h.setQuotas(0, 1)
	script := func(hash byte, name string) func(*NewJob) {
		return func(n *NewJob) {
			n.Request.Name = name
			n.Request.Batch.Script = job.Hash{hash}
			n.Request.Batch.ScriptSize = 600 << 10
		}
	}
	h.submit(script(1, "a"))
	h.submit(script(1, "b"))
	h.mustExceed("limits.max_user_scripts", submitWith(script(2, "a")))
	h.checkRoundTrip()
}

func TestStoresMoreThan_DiscountsEndedJobs(t *testing.T) {
	h := newHarness(t)
	const size = 1 << 20
	script := func(n *NewJob) {
		n.Request.Batch.Script = job.Hash{1}
		n.Request.Batch.ScriptSize = size
	}
	first := h.submit(script)
	second := h.submit(script)
	uid := h.job(first).Owner.UID
	want := func(uid uint32, bytes int64) {
		t.Helper()
		if s := h.m.Snapshot(); s.StoresMoreThan(uid, bytes) || !s.StoresMoreThan(uid, bytes-1) {
			t.Errorf("user %d does not store exactly %d bytes", uid, bytes)
		}
	}
	want(uid+1, 0)
	want(uid, size+2*smallItemBytes)
	h.cancel(Target{Job: first})
	want(uid, size+smallItemBytes+smallItemBytes/4)
	h.cancel(Target{Job: second})
	want(uid, (size+2*smallItemBytes)/4)
}
