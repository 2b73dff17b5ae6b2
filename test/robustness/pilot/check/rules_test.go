package check

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func at(seconds int) time.Time { return time.Unix(1_800_000_000+int64(seconds), 0) }

// goodRun returns a run in which job "a" loses GPU 0 of n1 after 100 seconds and completes on n2.
func goodRun() *Run {
	groups := []string{"100"}
	return &Run{
		Jobs: []Job{{Name: "a", User: "bob", Account: "a", Tasks: 1, State: "COMPLETED", Recovers: true, UsesGPUs: true, Submitted: at(0), Deadline: at(30)}},
		Events: []Event{
			{Name: "xid", Effect: Kills, Fault: true, Node: "n1", GPUs: []string{"0"}, From: at(100), Reported: at(101), Repaired: at(119), To: at(120)},
		},
		Memberships: []Membership{{User: "bob", Groups: groups}},
		Proof: []Process{
			{Job: "a", Launch: "0.0", Node: "n1", GPUs: []string{"0"}, Groups: groups, First: at(1), Last: at(100)},
			{Job: "a", Launch: "1.0", Node: "n2", GPUs: []string{"0"}, Groups: groups, First: at(110), Last: at(200), Notes: []string{Finished}},
		},
		Probes: []Probe{{At: at(0), Took: time.Second}},
		Records: []Record{
			{Job: "a", ID: "1", Account: "a", State: "NODE_FAIL", Nodes: []string{"n1"}, Start: at(0), End: at(101), CPUSeconds: 101},
			{Job: "a", ID: "1", Account: "a", State: "COMPLETED", Nodes: []string{"n2"}, Start: at(109), End: at(200), CPUSeconds: 91},
		},
		Usage:        map[string]map[string]float64{"sshare": {"a": 191}, "REST": {"a": 192}},
		Incidents:    []Incident{{JobID: "1", Node: "n1"}},
		Explanations: []Explanation{{Job: "a", Cause: "Dependency", Text: "Dependency: job 7"}},
	}
}

// dropRestart removes the second attempt of goodRun.
func dropRestart(r *Run) {
	r.Proof = r.Proof[:1]
	r.Records = r.Records[:1]
	r.Usage = nil
}

// evict replaces the fault of goodRun by a preemption for job "b".
func evict(r *Run) {
	r.Events = nil
	r.Jobs[0].Evictable = true
	r.Records[0].State = "PREEMPTED"
	r.Records = append(r.Records, Record{Job: "b", Start: at(102)})
}

// failEarly lets the fault of goodRun end the job, which forbids recovery, before its program runs.
func failEarly(r *Run) {
	dropRestart(r)
	r.Proof = nil
	r.Jobs[0].Recovers = false
	r.Jobs[0].Deadline = time.Time{}
	r.Records[0].Start = at(100)
}

// evictEarly is like failEarly for a preemption.
func evictEarly(r *Run) {
	failEarly(r)
	evict(r)
	r.Records[1].Nodes = []string{"n1"}
}

// move is like evict for a job within its guarantee, whose node job "b" takes.
func move(r *Run) {
	evict(r)
	r.Jobs[0].Evictable = false
	r.Records[2].Nodes = []string{"n1"}
}

// shrink is like evict for an elastic job that gives up only n3.
func shrink(r *Run) {
	evict(r)
	r.Jobs[0].Elastic = true
	r.Records[0].State = "RESIZING"
	r.Records[0].Nodes = []string{"n1", "n3"}
}

// grow restarts the job of goodRun on a further node.
func grow(r *Run) {
	shrink(r)
	r.Records[1].Nodes = []string{"n1", "n2", "n3"}
}

// failRequest adds an answered request and a failed one.
func failRequest(r *Run, when time.Time, status int) {
	r.LastRequest = Request{Status: 200, Text: "hello"}
	r.Requests = []Request{r.LastRequest, {At: when, Status: status}}
}

func TestViolations(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Run)
		want   []Symptom
	}{
		{"recovery from a fault", func(*Run) {}, nil},
		{"refused job", func(r *Run) { r.Refusals = map[string]string{"a": "invalid"} }, []Symptom{Refused}},
		{"failed job", func(r *Run) { r.Records[1].State = "FAILED" }, []Symptom{WrongState}},
		{"bug that completes", func(r *Run) { r.Jobs[0].State = "FAILED" }, []Symptom{WrongState}},
		{"completed before its end", func(r *Run) { r.Proof[1].Notes = nil }, []Symptom{WrongState, NeedlessKill}},
		{"lost array task", func(r *Run) { r.Jobs[0].Tasks = 2 }, []Symptom{WrongState, LateGuarantee}},
		{"no recovery", dropRestart, []Symptom{WrongState}},
		{"no recovery, as asked", func(r *Run) { dropRestart(r); r.Jobs[0].Recovers = false }, nil},
		{"fault before the launch", failEarly, nil},
		{"no recovery before the launch", func(r *Run) { failEarly(r); r.Jobs[0].Recovers = true }, []Symptom{WrongState}},
		{"noise before the launch", func(r *Run) { failEarly(r); r.Events[0].Effect = Harmless }, []Symptom{WrongState}},
		{"fault before the launch, without an incident", func(r *Run) { failEarly(r); r.Incidents = nil }, []Symptom{WrongState}},
		{"placed on a broken node, and failed before the launch", func(r *Run) {
			failEarly(r)
			r.Events[0].Reported, r.Events[0].Repaired = at(90), at(200)
		}, []Symptom{WrongState}},
		{"completed without a launch", func(r *Run) { failEarly(r); r.Records[0].State = "COMPLETED" }, []Symptom{WrongState}},
		{"borrower evicted before the launch", evictEarly, nil},
		{"owner evicted before the launch", func(r *Run) { evictEarly(r); r.Jobs[0].Evictable = false }, []Symptom{WrongState}},
		{"evicted for nobody before the launch", func(r *Run) { evictEarly(r); r.Records = r.Records[:1] }, []Symptom{WrongState}},
		{"evicted before the launch for a job elsewhere", func(r *Run) { evictEarly(r); r.Records[1].Nodes = []string{"n3"} }, []Symptom{WrongState}},
		{"evicted long after the launch was due", func(r *Run) { evictEarly(r); r.Records[0].Start = at(0) }, []Symptom{WrongState, WrongCharge}},
		{"option without effect", func(r *Run) { r.Proof[0].Notes = []string{Misplaced} }, []Symptom{WrongEnvironment}},

		{"request lost to a fault", func(r *Run) { failRequest(r, r.Events[0].From, 502) }, nil},
		{"request lost without a cause", func(r *Run) { failRequest(r, at(1), 502) }, []Symptom{LostRequest}},
		{"service waits for a GPU", func(r *Run) { failRequest(r, at(1), 503) }, nil},
		{"service never returns", func(r *Run) { failRequest(r, at(1), 503); r.LastRequest = r.Requests[1] }, []Symptom{ServiceDown}},

		{"killed by noise", func(r *Run) { r.Events[0].Effect = Harmless }, []Symptom{NeedlessKill}},
		{"killed by a drain", func(r *Run) { r.Events[0].Effect = Warns }, []Symptom{NeedlessKill}},
		{"warned of a drain", func(r *Run) { r.Events[0].Effect = Warns; r.Proof[0].Notes = []string{Warned} }, nil},
		{"warned of noise", func(r *Run) { r.Events[0].Effect = Harmless; r.Proof[0].Notes = []string{Warned} }, []Symptom{NeedlessWarning}},
		{"fault of another node", func(r *Run) { r.Events[0].Node = "n3" }, []Symptom{NeedlessKill}},
		{"fault of another GPU", func(r *Run) { r.Events[0].GPUs = []string{"1"} }, []Symptom{NeedlessKill}},
		{"fault at a later time", func(r *Run) { r.Events[0].From = at(110) }, []Symptom{NeedlessKill}},
		{"fault at an earlier time", func(r *Run) { r.Events[0].From = at(50); r.Events[0].To = at(60) }, []Symptom{NeedlessKill}},
		{"borrower evicted", evict, nil},
		{"owner moved", move, nil},
		{"owner moved, but restarted late", func(r *Run) {
			move(r)
			r.Proof[1].First = at(140)
			r.Records[1].Start = at(139)
			r.Records[1].CPUSeconds = 61
			r.Usage = nil
		}, []Symptom{NeedlessKill}},
		{"owner evicted", func(r *Run) { evict(r); r.Jobs[0].Evictable = false }, []Symptom{NeedlessKill}},
		{"borrower shrunk", shrink, nil},
		{"owner shrunk", func(r *Run) { shrink(r); r.Jobs[0].Evictable = false }, []Symptom{NeedlessKill}},
		{"rigid job shrunk", func(r *Run) { shrink(r); r.Jobs[0].Elastic = false }, []Symptom{NeedlessKill}},
		{"shrunk for nobody", func(r *Run) { shrink(r); r.Records = r.Records[:2] }, []Symptom{NeedlessKill}},
		{"saved to grow", func(r *Run) { grow(r); r.Proof[0].Notes = []string{Warned} }, nil},
		{"killed to grow", grow, []Symptom{NeedlessKill}},
		{"evicted for nobody", func(r *Run) { evict(r); r.Records = r.Records[:2] }, []Symptom{NeedlessKill}},

		{"attempts overlap", func(r *Run) { r.Proof[0].Last = at(111) }, []Symptom{Overlap}},
		{"requeued against its will", func(r *Run) { r.Jobs[0].RunsOnce = true }, []Symptom{RanAgain}},
		{"GPU is shared", func(r *Run) {
			r.Proof = append(r.Proof, Process{Job: "b", Node: "n2", GPUs: []string{"0"}, First: at(150), Last: at(160)})
		}, []Symptom{Overlap}},
		{"restart on the broken GPU", func(r *Run) { r.Proof[1].Node = "n1" }, []Symptom{BrokenDevice}},

		{"undercharged", func(r *Run) { r.Records[0].Start = at(60) }, []Symptom{WrongCharge}},
		{"overcharged", func(r *Run) { r.Records[1].End = at(300) }, []Symptom{WrongCharge}},
		{"missing from fair share", func(r *Run) { delete(r.Usage["sshare"], "a") }, []Symptom{ReportsDiffer}},

		{"late owner", func(r *Run) { r.Jobs[0].Deadline = at(0) }, []Symptom{LateGuarantee}},
		{"former groups", func(r *Run) {
			r.Memberships = append(r.Memberships, Membership{User: "bob", From: at(10), Groups: []string{"200"}})
		}, []Symptom{WrongGroups}},
		{"recent change of groups", func(r *Run) {
			r.Memberships = append(r.Memberships, Membership{User: "bob", From: at(90), Groups: []string{"200"}})
		}, nil},

		{"wrong reason", func(r *Run) { r.Explanations[0].Text = "Resources" }, []Symptom{UnexplainedWait}},
		{"no cause of the end", func(r *Run) { r.Explanations[0] = Explanation{Ended: true, Cause: "memory", Text: "FAILED"} }, []Symptom{UnexplainedEnd}},
		{"wrong node blamed", func(r *Run) { r.Incidents[0].Node = "n2" }, []Symptom{MissingIncident}},

		{"held job", func(r *Run) { r.Queue = map[string]string{"a": "PENDING JobHeldAdmin"} }, []Symptom{Stuck}},
		{"drained node", func(r *Run) { r.OutOfService = []string{"n1 drained"} }, []Symptom{NodeOut}},
		{"missing result", func(r *Run) { r.LostResults = []string{"1"} }, []Symptom{LostResults}},
		{"stray cgroup", func(r *Run) { r.Leftovers = []string{"n1: job_1"} }, []Symptom{Leftover}},

		{"failed command", func(r *Run) { r.Probes[0].Error = "timeout" }, []Symptom{Outage}},
		{"slow command", func(r *Run) { r.Probes[0].Took = time.Minute }, []Symptom{Outage}},
		{"no probe", func(r *Run) { r.Probes = nil }, []Symptom{Outage}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := goodRun()
			c.change(r)
			violations := Violations(r)
			var got []Symptom
			for _, v := range violations {
				got = append(got, v.Symptom)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got %+v, want %v", violations, c.want)
			}
		})
	}
}

func TestViolations_NameTheDisturbance(t *testing.T) {
	r := goodRun()
	r.Events = []Event{
		{Name: "before", From: at(80), To: at(98)},
		{Name: "during", From: at(99), To: at(101)},
		{Name: "after", From: at(102), To: at(110)},
	}
	if got := Violations(r); len(got) != 1 || got[0].Event != "during" {
		t.Errorf("got %+v", got)
	}
}

func TestAvailability(t *testing.T) {
	share, longest := Availability([]Probe{{At: at(0), Took: time.Second}, {At: at(10), Took: 10 * time.Second}, {At: at(99), Took: time.Second}})
	if share != 0.9 || longest != 10*time.Second {
		t.Errorf("got %v and %v, want 0.9 and 10s", share, longest)
	}
}

func TestParseProof(t *testing.T) {
	got, err := ParseProof("1 a 2 0.1 n1 77 start 1,0 9,10\n2 a 2 0.1 n2 77 start - -\n3 a 2 0.1 n1 77 beat\n4 a 2 0.1 n1 77 finished\n5 a 2 0")
	want := []Process{
		{Job: "a", Task: 2, Launch: "0.1", Node: "n1", GPUs: []string{"0", "1"}, Groups: []string{"10", "9"},
			First: time.UnixMicro(1), Last: time.UnixMicro(4), Notes: []string{Finished}},
		{Job: "a", Task: 2, Launch: "0.1", Node: "n2", First: time.UnixMicro(2), Last: time.UnixMicro(2)},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error %v, difference:\n%s", err, diff)
	}
	for _, text := range []string{"1 a 0 0.1 n1 77 beat\n", "1 a 0 0.1 77 start - -\n", "now a 0 0.1 n1 77 start - -\n"} {
		if _, err := ParseProof(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
