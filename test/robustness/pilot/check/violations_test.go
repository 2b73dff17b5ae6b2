package check

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func dropProof(r *Run, name string) {
	r.Proof = slices.DeleteFunc(r.Proof, func(p Process) bool { return p.Job == name })
}

func dropIncident(r *Run, name string) {
	dropped := *r.incident(name)
	r.Incidents = slices.DeleteFunc(r.Incidents, func(i Incident) bool { return i == dropped })
}

func dropJob(r *Run, name string) {
	r.forget(name, 0)
	r.Jobs = slices.DeleteFunc(r.Jobs, func(j Job) bool { return j.Name == name })
	r.Explanations = slices.DeleteFunc(r.Explanations, func(e Explanation) bool { return e.Job == name })
}

// startAt moves a job's submission and the start of its first record.
func startAt(r *Run, name string, second float64) {
	r.Job(name).Submitted, r.record(name, 0).Start = at(second), at(second)
}

// restartAt moves a job's second attempt.
func restartAt(r *Run, name string, second float64) {
	r.forget(name, 1)
	r.ran(name, 0, second, second+10, "COMPLETED", Finished, "n2")
}

// relocate puts the nth record and process of a job on another node, and drops the job's own choice of nodes.
func relocate(r *Run, name string, n int, node string) {
	r.Job(name).Components[0].On = nil
	r.record(name, n).Nodes, r.process(name, n).Node = []string{node}, node
}

// endEarly makes a job, which forbids recovery, start just before its interruption, so that its program never runs.
func endEarly(r *Run, name string, start float64) {
	r.forget(name, 1)
	dropProof(r, name)
	r.Job(name).Recovers = false
	startAt(r, name, start)
}

func failEarly(r *Run) { endEarly(r, "train", 99) }

func evictEarly(r *Run) { endEarly(r, "guest", 225) }

// shrinkBlocker is like shrink for a job of a team with a guarantee, which takes all CPUs of its nodes but no GPU.
func shrinkBlocker(r *Run, team string) {
	j := r.Job("guest")
	j.Standing, j.Team, j.Components[0].PerNode = Guaranteed, team, Resources{CPUs: 16, MemoryMB: noGPU.MemoryMB}
	shrink(r)
}

// shrink makes "guest" an elastic job that gives up only n3.
func shrink(r *Run) {
	r.forget("guest", 0)
	r.Job("guest").InPlace, r.Job("guest").Components[0].MaxNodes = true, 2
	r.ran("guest", 0, 210, 230, "RESIZING", "", "n2", "n3")
	r.ran("guest", 0, 230, 270, "COMPLETED", Finished, "n2")
}

// restartStep makes "spared" recover within its first attempt.
func restartStep(r *Run) {
	r.Job("spared").RestartsStep = true
	r.record("spared", 0).State, r.record("spared", 1).Attempt = "RESIZING", 0
	for _, p := range []*Process{r.process("spared", 2), r.process("spared", 3)} {
		p.Attempt, p.Step = 0, "1"
	}
}

// loseComponent gives "train" a second component, which the Xid spares and which ends in a given state.
func loseComponent(r *Run, state string) {
	r.forget("train", 0)
	r.Job("train").Components = r.Job("heterogeneous").Components
	r.ran("train", 0, 0, 100, "NODE_FAIL", "", "n1", "n3")
	r.ran("train", 0, 102, 200, "COMPLETED", Finished, "n2", "n3")
	r.blame("train", 100.2, "health_check", "n1")
	r.record("train", 1).State = state
}

// rejectLaunch adds a job that its first node rejects during a disturbance.
func rejectLaunch(r *Run) {
	r.submit("rejected", 622, noGPU).InPlace = true
	r.ran("rejected", 0, 622, 622, "NODE_FAIL", "", "n2")
	dropProof(r, "rejected")
	r.ran("rejected", 0, 622, 640, "COMPLETED", Finished, "n3")
}

// keepGroupsOffline changes the groups well before the last job starts, and stops the directory for ten seconds.
func keepGroupsOffline(r *Run, from float64) {
	changeGroups(r, 480)
	r.Events = append(r.Events, Event{Name: "absent-directory", Offline: true, Span: Span{at(from), at(from + 10)}, Undone: at(from + 10)})
}

// endLateAfterPartition charges "train" for ten seconds after its program, and cuts a node off for ten seconds.
func endLateAfterPartition(r *Run, node string, from float64) {
	r.record("train", 1).End = at(210)
	r.Events = append(r.Events, Event{Name: "partition", Delays: true, Drops: true, Node: node, Span: Span{at(from), at(from + 10)}, Undone: at(from + 10)})
}

func stopControllers(r *Run) {
	r.Events = append(r.Events, Event{Name: "controller-outage", Delays: true, ExpiresLeases: true, Leaderless: true, Causes: []string{"freeze"},
		Span: Span{at(635), at(645)}, Undone: at(644)})
}

func pauseInOutage(r *Run, hasLease bool) {
	stopControllers(r)
	r.Job("endless").InPlace = hasLease
	r.process("endless", 0).Pauses = []Span{{at(636), at(645)}}
}

// requeueUnwarned requeues "endless" at its time limit without a warning, during an outage that began at the given second.
func requeueUnwarned(r *Run, hasLease bool, from float64) {
	j := r.Job("endless")
	j.Checkpoints, j.InPlace, j.State = true, hasLease, "COMPLETED"
	r.record("endless", 0).State = "REQUEUED"
	r.ran("endless", 0, 671, 680, "COMPLETED", Finished, "n1")
	r.Events = append(r.Events, Event{Name: "controller-outage", Delays: true, ExpiresLeases: true, Leaderless: true, Span: Span{at(from), at(670)}, Undone: at(670)})
}

// blameFreeze records a freeze of "endless" after an outage.
func blameFreeze(r *Run, hasLease bool, times int) {
	stopControllers(r)
	r.Job("endless").InPlace = hasLease
	for range times {
		r.blame("endless", 645, "freeze", "")
	}
}

// crashAfterOutage puts the crash of "retried" down to a freeze.
func crashAfterOutage(r *Run, from float64) {
	r.Events = append(r.Events, Event{Name: "controller-outage", Delays: true, ExpiresLeases: true, Leaderless: true, Span: Span{at(from), at(from + 5)}, Undone: at(from + 5)})
	r.incident("retried").Cause = "freeze"
}

// failAfterOutage adds a buggy job that fails at a given second, and is requeued for a network outage from 705 to 715.
func failAfterOutage(r *Run, second float64, nodes ...string) {
	r.Events = append(r.Events, Event{Name: "network-outage", Delays: true, Silences: true, Causes: []string{"not_responding"},
		Span: Span{at(705), at(715)}, Undone: at(714)})
	j := r.submit("doomed", 700, noGPU)
	j.State, j.Components[0].Nodes = "FAILED", len(nodes)
	r.ran("doomed", 0, 700, second, "NODE_FAIL", Finished, nodes...)
	r.ran("doomed", 0, second+1, second+5, "FAILED", Finished, nodes...)
	r.blame("doomed", 709, "not_responding", last(nodes))
}

// timeOutReplica lets a further replica run into its time limit at a given time.
func timeOutReplica(r *Run, second float64) {
	stopControllers(r)
	j := r.Job("chat")
	j.TimeLimit, j.Submitted = 20*time.Minute, at(second-1200)
	r.ran("chat", 3, second-1200, second, "TIMEOUT", "", "n4")
}

func failProbeAfterOutage(r *Run, second float64) {
	stopControllers(r)
	r.Probes[slices.IndexFunc(r.Probes, func(p Probe) bool { return !p.At.Before(at(second)) })].Error = "no quorum"
}

// waitBehindGuest makes "bug" wait for another job, neither of which may borrow.
func waitBehindGuest(r *Run, held Resources) {
	r.submit("shell", 478, held).MayNotBorrow = true
	r.ran("shell", 0, 478, 499, "COMPLETED", Finished, "n3")
	r.Job("bug").Submitted, r.Job("bug").MayNotBorrow = at(480), true
}

func changeGroups(r *Run, second float64) {
	r.Memberships = append(r.Memberships, Membership{User: "bob", From: at(second), Groups: []string{"200"}})
}

// loseReplica puts a further replica on the node that loses power.
func loseReplica(r *Run) {
	r.ran("chat", 3, 350, 370, "NODE_FAIL", "", "n2")
	r.Incidents = append(r.Incidents, Incident{JobID: r.record("chat", 2).ID, Cause: "not_responding", Node: "n2", At: at(374)})
}

// evictService lets a job take all GPUs from second 700.
func evictService(r *Run, until int) {
	r.forget("chat", 0)
	r.submit("large", 700, Resources{CPUs: 1, Shards: 8}).Components[0].Nodes = 5
	r.ran("large", 0, 700, float64(until), "COMPLETED", Finished, "n1", "n2", "n3", "n4", "n5")
	for i, node := range []string{"n4", "n5"} {
		r.ran("chat", i, -10, 700, "PREEMPTED", "", node)
		r.ran("chat", 2+i, float64(until), 902, "CANCELLED", "", node)
	}
	refuse(r, 700, until)
}

func refuse(r *Run, from, until int) {
	for second := from; second <= until; second++ {
		r.Requests[second].Status = 503
	}
}

// wantSymptoms requires that a run shows the given symptoms and no others.
func wantSymptoms(t *testing.T, r *Run, want ...Symptom) {
	t.Helper()
	violations := Violations(r)
	for _, v := range violations {
		if !slices.Contains(want, v.Symptom) {
			t.Errorf("unexpected: %+v", v)
		}
	}
	for _, s := range want {
		if !slices.ContainsFunc(violations, func(v Violation) bool { return v.Symptom == s }) {
			t.Errorf("%q is not reported", s.Name)
		}
	}
}

// The reports of usage agree with the changed records, as they would if Muster were consistently wrong.
func TestViolations(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Run)
		want   []Symptom
	}{
		{"recovery from a fault", func(r *Run) {}, nil},
		{"refused job", func(r *Run) { r.forget("endless", 0); r.Refusals = map[string]string{"endless": "invalid"} }, []Symptom{Refused}},
		{"refused job that runs", func(r *Run) { r.Refusals = map[string]string{"endless": "invalid"} }, []Symptom{Refused, Unplanned, ReportsDiffer}},
		{"failed job", func(r *Run) { r.record("train", 1).State = "FAILED" }, []Symptom{WrongState}},
		{"bug that completes", func(r *Run) { r.record("bug", 0).State = "COMPLETED" }, []Symptom{WrongState}},
		{"completed before its end", func(r *Run) { r.process("train", 1).Notes = nil }, []Symptom{WrongState, NeedlessKill}},
		{"completed before the end of one rank", func(r *Run) { r.process("elastic", 2).Notes = nil }, []Symptom{WrongState}},
		{"lost array task", func(r *Run) { r.Job("owner").Tasks = 2 }, []Symptom{WrongState, LateGuarantee}},
		{"extra array task", func(r *Run) { r.Job("array").Tasks = 1 }, []Symptom{Unplanned, ReportsDiffer}},
		{"process of an unknown job", func(r *Run) { r.Proof = append(r.Proof, Process{Job: "stranger"}) }, []Symptom{Unplanned}},
		{"no recovery", func(r *Run) { r.forget("train", 1) }, []Symptom{WrongState}},
		{"no recovery, as asked", func(r *Run) { r.forget("train", 1); r.Job("train").Recovers = false }, nil},
		{"fault recorded as FAILED before the restart", func(r *Run) { r.record("train", 0).State = "FAILED" }, []Symptom{WrongState}},
		{"fault before the launch", func(r *Run) { failEarly(r) }, nil},
		{"no recovery before the launch", func(r *Run) { failEarly(r); r.Job("train").Recovers = true }, []Symptom{WrongState}},
		{"noise before the launch", func(r *Run) { failEarly(r); r.event("xid").Effect = Harmless }, []Symptom{NeedlessKill, WrongIncident}},
		{"fault before the launch, without an incident", func(r *Run) { failEarly(r); dropIncident(r, "train") }, []Symptom{MissingIncident}},
		{"placed on a broken node, and failed before the launch", func(r *Run) { failEarly(r); e := r.event("xid"); e.GPUs, e.From, e.Reported = nil, at(89), at(90) }, []Symptom{BrokenDevice}},
		{"completed without a launch", func(r *Run) { dropProof(r, "owner") }, []Symptom{WrongState, NeedlessKill, WrongCharge, LateGuarantee}},
		{"borrower evicted before the launch", func(r *Run) { evictEarly(r) }, nil},
		{"owner evicted before the launch", func(r *Run) { evictEarly(r); r.Job("guest").Standing = Guaranteed }, []Symptom{NeedlessKill}},
		{"evicted for nobody before the launch", func(r *Run) { evictEarly(r); dropJob(r, "owner") }, []Symptom{NeedlessKill}},
		{"evicted before the launch for a job elsewhere", func(r *Run) { evictEarly(r); relocate(r, "owner", 0, "n1") }, []Symptom{NeedlessKill}},
		{"evicted long after the launch was due", func(r *Run) { evictEarly(r); startAt(r, "guest", 210) }, []Symptom{WrongCharge}},
		{"option without effect", func(r *Run) { r.process("train", 0).Notes = []string{Misplaced} }, []Symptom{WrongEnvironment}},
		{"GPU job without a GPU", func(r *Run) { r.process("train", 1).GPUs = nil }, []Symptom{WrongResources}},
		{"GPU that the node lacks", func(r *Run) { r.process("train", 1).GPUs = []string{"4"} }, []Symptom{WrongResources}},
		{"GPU of another type", func(r *Run) { relocate(r, "array", 0, "n2") }, []Symptom{WrongResources}},
		{"GPUs of two types", func(r *Run) { r.record("spared", 1).Nodes[1], r.process("spared", 3).Node = "n5", "n5" }, []Symptom{WrongResources}},
		{"too few CPUs", func(r *Run) { r.process("guest", 1).CPUs = 1 }, []Symptom{WrongResources}},
		{"too few nodes", func(r *Run) { r.Job("short").Components[0].Nodes = 2 }, []Symptom{WrongResources}},
		{"no spare", func(r *Run) { r.record("spared", 0).Spares = 0; r.record("spared", 0).Allocated = oneGPU.times(2) }, []Symptom{WrongResources}},
		{"spare used up", func(r *Run) { r.record("spared", 1).Spares = 0; r.record("spared", 1).Allocated = oneGPU.times(2) }, nil},
		{"reserved node", func(r *Run) { relocate(r, "short", 0, "n6") }, []Symptom{WrongResources}},
		{"shard in the wrong component", func(r *Run) { r.process("heterogeneous", 1).Shards = 1 }, []Symptom{WrongResources}},
		{"component requeued with another", func(r *Run) { loseComponent(r, "REQUEUED") }, nil},
		{"component failed by the fault of another", func(r *Run) { loseComponent(r, "FAILED") }, []Symptom{SplitOutcome}},
		{"failed component", func(r *Run) { r.record("heterogeneous", 1).State = "FAILED" }, []Symptom{WrongState}},
		{"timeout before the limit", func(r *Run) { r.Job("endless").TimeLimit = 65 * time.Second }, []Symptom{WrongState, NeedlessKill}},
		{"timeout long after the limit", func(r *Run) { r.Job("endless").TimeLimit = 50 * time.Second }, []Symptom{MissedTimer}},
		{"hang detected late", func(r *Run) { r.process("hangs", 0).HungAt = at(501) }, []Symptom{MissedTimer}},
		{"hang detected early", func(r *Run) { r.process("hangs", 0).HungAt = at(520) }, []Symptom{NeedlessKill, WrongIncident}},
		{"no retries", func(r *Run) { r.Job("bug").Retries = 3 }, []Symptom{WrongState}},
		{"retry without the option", func(r *Run) { r.Job("retried").Retries = 0 }, []Symptom{NeedlessKill, WrongIncident}},

		{"killed by noise", func(r *Run) { r.event("xid").Effect = Harmless }, []Symptom{NeedlessKill, WrongIncident}},
		{"killed by a drain", func(r *Run) { r.process("drained", 0).Notes = nil }, []Symptom{NeedlessKill, WrongIncident}},
		{"warned of a drain", func(r *Run) { r.process("drained", 0).Last = at(430.1) }, nil},
		{"warned of noise", func(r *Run) { r.event("drain").Effect = Harmless }, []Symptom{NeedlessWarning, WrongIncident}},
		{"warned without asking", func(r *Run) { r.Job("drained").Checkpoints = false }, []Symptom{NeedlessWarning}},
		{"fault of another node", func(r *Run) { r.event("xid").Node = "n3" }, []Symptom{NeedlessKill, WrongIncident}},
		{"fault of another GPU", func(r *Run) { r.event("xid").GPUs = []string{"1"} }, []Symptom{NeedlessKill, WrongIncident}},
		{"fault at a later time", func(r *Run) { r.event("xid").From = at(110) }, []Symptom{NeedlessKill, WrongIncident}},
		{"fault at an earlier time", func(r *Run) { e := r.event("xid"); e.Span, e.Reported = Span{at(50), at(60)}, time.Time{} }, []Symptom{NeedlessKill, WrongIncident}},
		{"one rank killed", func(r *Run) { r.process("spared", 0).Last = at(352) }, []Symptom{NeedlessKill}},
		{"paused", func(r *Run) { r.process("train", 0).Pauses = []Span{{at(40), at(50)}} }, []Symptom{NeedlessPause}},
		{"frozen from the warning to the limit", func(r *Run) { requeueUnwarned(r, true, 640) }, nil},
		{"last seen at the freeze, long before the limit", func(r *Run) {
			requeueUnwarned(r, true, 630)
			r.process("endless", 0).Last = at(640)
		}, nil},
		{"frozen only after the warning was due", func(r *Run) { requeueUnwarned(r, true, 658) }, []Symptom{NeedlessKill}},
		{"not warned in an outage without a lease", func(r *Run) { requeueUnwarned(r, false, 640) }, []Symptom{NeedlessKill}},
		{"paused by a failover", func(r *Run) { r.process("endless", 0).Pauses = []Span{{at(621), at(630)}} }, []Symptom{NeedlessPause}},
		{"paused by an outage without a lease", func(r *Run) { pauseInOutage(r, false) }, []Symptom{NeedlessPause}},
		{"frozen in an outage", func(r *Run) { pauseInOutage(r, true) }, nil},
		{"freeze recorded", func(r *Run) { blameFreeze(r, true, 1) }, nil},
		{"freeze recorded twice", func(r *Run) { blameFreeze(r, true, 2) }, []Symptom{WrongIncident}},
		{"freeze recorded without a lease", func(r *Run) { blameFreeze(r, false, 1) }, []Symptom{WrongIncident}},
		{"failure put down to a silence", func(r *Run) { failAfterOutage(r, 716, "n2", "n3") }, nil},
		{"failure put down to a silence long before", func(r *Run) { failAfterOutage(r, 750, "n2", "n3") }, []Symptom{RanAgain, WrongIncident}},
		{"failure put down to the silence of its only node", func(r *Run) { failAfterOutage(r, 716, "n3") }, []Symptom{RanAgain, WrongIncident}},
		{"crash put down to a freeze", func(r *Run) { crashAfterOutage(r, 502) }, nil},
		{"crash put down to a freeze before the job", func(r *Run) { crashAfterOutage(r, 480) }, []Symptom{MissingIncident, WrongIncident}},
		{"replica times out in an outage", func(r *Run) { timeOutReplica(r, 640) }, nil},
		{"replica times out after an outage", func(r *Run) { timeOutReplica(r, 700) }, []Symptom{WrongState, NeedlessKill}},
		{"probe fails in an outage", func(r *Run) { failProbeAfterOutage(r, 640) }, nil},
		{"probe fails after an outage", func(r *Run) { failProbeAfterOutage(r, 660) }, []Symptom{Outage}},
		{"paused by a stalled mount", func(r *Run) {
			r.Events = append(r.Events, Event{Name: "mount-stall", Suspect: true, Delays: true, Span: Span{at(635), at(645)}, Undone: at(644)})
			r.process("endless", 0).Pauses = []Span{{at(636), at(645)}}
		}, nil},
		{"borrower evicted", func(r *Run) { r.forget("guest", 1); r.Job("guest").Recovers = false }, nil},
		{"borrower evicted at once", func(r *Run) { startAt(r, "guest", 228); r.process("guest", 0).First = at(228.5) }, []Symptom{NeedlessKill}},
		{"evicted for a borrower", func(r *Run) { r.Job("owner").Standing = Borrowing }, []Symptom{NeedlessKill}},
		{"evicted for nobody", func(r *Run) { dropJob(r, "owner") }, []Symptom{NeedlessKill}},
		{"evicted for a job that starts on another node", func(r *Run) { relocate(r, "owner", 0, "n1") }, []Symptom{NeedlessKill}},
		{"evicted for a job that finds a node meanwhile", func(r *Run) {
			relocate(r, "owner", 0, "n1")
			r.Job("owner").Components[0].On = []string{"n1", "n3"}
			r.submit("other", 210, allGPUs)
			r.ran("other", 0, 210, 230, "COMPLETED", Finished, "n1")
		}, nil},
		{"evicted for a job that fits beside it", func(r *Run) {
			r.forget("owner", 0)
			r.Job("owner").Components[0].PerNode = noGPU
			r.ran("owner", 0, 230, 250, "COMPLETED", Finished, "n3")
		}, []Symptom{NeedlessKill}},
		{"owner moved", func(r *Run) { r.Job("guest").Standing = Guaranteed }, nil},
		{"owner moved, but restarted late", func(r *Run) { r.Job("guest").Standing = Guaranteed; restartAt(r, "guest", 260) }, []Symptom{NeedlessKill, SlowRecovery}},
		{"owner evicted", func(r *Run) {
			r.Job("guest").Standing = Guaranteed
			r.forget("guest", 1)
			r.Job("guest").Recovers = false
		}, []Symptom{NeedlessKill}},
		{"borrower shrunk", func(r *Run) { shrink(r) }, nil},
		{"owner shrunk", func(r *Run) { shrink(r); r.Job("guest").Standing = Guaranteed }, []Symptom{NeedlessKill}},
		{"job without GPUs shrunk for its team", func(r *Run) { shrinkBlocker(r, r.Job("owner").Team) }, nil},
		{"job without GPUs shrunk for another team", func(r *Run) { shrinkBlocker(r, "lab") }, []Symptom{NeedlessKill}},
		{"rigid job shrunk", func(r *Run) { shrink(r); r.Job("guest").Components[0].MaxNodes = 0 }, []Symptom{NeedlessKill, WrongResources}},
		{"shrunk for nobody", func(r *Run) { shrink(r); dropJob(r, "owner") }, []Symptom{NeedlessKill}},
		{"saved to grow", func(r *Run) { r.forget("elastic", 1); r.ran("elastic", 0, 310, 340, "COMPLETED", Finished, "n1") }, nil},
		{"failed as it was to grow", func(r *Run) { r.Job("elastic").Mishap = Aborted; r.process("elastic", 0).Notes = []string{Aborted} }, nil},
		{"killed to grow", func(r *Run) { r.process("elastic", 0).Notes = nil }, []Symptom{NeedlessKill}},
		{"evicted without a warning", func(r *Run) { r.Job("guest").Checkpoints = true }, []Symptom{MissingWarning}},
		{"warning ignored", func(r *Run) { r.Job("guest").Checkpoints, r.Job("guest").OnWarning = true, Ignores }, nil},
		{"not warned of a drain", func(r *Run) { r.forget("drained", 0); r.ran("drained", 0, 410, 450, "COMPLETED", Finished, "n1") }, []Symptom{MissingWarning}},
		{"retried on another node", func(r *Run) { relocate(r, "retried", 1, "n1") }, []Symptom{LostPlace}},
		{"requeued although it asks to fail", func(r *Run) { r.Job("train").FailsWithNode = true }, []Symptom{RanAgain}},
		{"step restarted", func(r *Run) { restartStep(r) }, nil},
		{"step restarted without the option", func(r *Run) { restartStep(r); r.Job("spared").RestartsStep = false }, []Symptom{NeedlessKill}},
		{"recovery takes ten minutes", func(r *Run) { restartAt(r, "train", 700) }, []Symptom{SlowRecovery}},
		{"recovery waits beside idle nodes", func(r *Run) { restartAt(r, "train", 120) }, []Symptom{SlowRecovery}},
		{"recovery waits for a full node", func(r *Run) {
			r.Job("guest").Components[0].On = []string{"n3"}
			r.forget("guest", 1)
			r.ran("guest", 0, 250, 270, "COMPLETED", Finished, "n3")
		}, nil},

		{"attempts overlap", func(r *Run) { r.process("train", 0).Last = at(103) }, []Symptom{Overlap}},
		{"requeued against its will", func(r *Run) { r.Job("train").RunsOnce = true }, []Symptom{RanAgain}},
		{"completed job runs again", func(r *Run) { r.ran("train", 0, 201, 209, "COMPLETED", Finished, "n2") }, []Symptom{RanAgain}},
		{"finished job is requeued", func(r *Run) {
			r.record("train", 1).State = "REQUEUED"
			r.ran("train", 0, 201, 209, "COMPLETED", Finished, "n2")
		}, []Symptom{RanAgain}},
		{"finished as its node failed", func(r *Run) { r.process("train", 0).Notes = []string{Finished} }, nil},
		{"GPU is shared", func(r *Run) { r.submit("other", 150, oneGPU); r.ran("other", 0, 150, 160, "COMPLETED", Finished, "n2") }, []Symptom{Overlap}},
		{"CPUs are shared", func(r *Run) {
			r.submit("other", 150, Resources{CPUs: 16})
			r.ran("other", 0, 150, 160, "COMPLETED", Finished, "n2")
		}, []Symptom{Oversubscribed}},
		{"shard of a GPU that is taken", func(r *Run) { relocate(r, "guest", 1, "n4") }, []Symptom{Oversubscribed}},
		{"restart on the broken GPU", func(r *Run) { relocate(r, "train", 1, "n1") }, []Symptom{BrokenDevice}},
		{"restart beside the broken GPU", func(r *Run) { relocate(r, "train", 1, "n1"); r.process("train", 1).GPUs = []string{"1"} }, nil},
		{"broken GPU stays in use", func(r *Run) { r.forget("train", 0); r.ran("train", 0, 0, 200, "COMPLETED", Finished, "n1") }, []Symptom{BrokenDevice}},
		{"fault reported late", func(r *Run) { r.event("xid").Reported = at(118) }, []Symptom{BrokenDevice}},

		{"undercharged", func(r *Run) { startAt(r, "train", 60) }, []Symptom{WrongCharge}},
		{"overcharged", func(r *Run) { r.record("train", 1).End = at(210) }, []Symptom{WrongCharge}},
		{"late end just after a partition", func(r *Run) { endLateAfterPartition(r, "n2", 189) }, nil},
		{"late end long after a partition", func(r *Run) { endLateAfterPartition(r, "n2", 180) }, []Symptom{WrongCharge}},
		{"late end after another node's partition", func(r *Run) { endLateAfterPartition(r, "n4", 189) }, []Symptom{WrongCharge}},
		{"8 seconds charged as 0", func(r *Run) { dropJob(r, "array"); r.record("short", 0).End = at(10) }, []Symptom{WrongCharge}},
		{"8 seconds charged as 38", func(r *Run) { dropJob(r, "array"); r.record("short", 0).End = at(48) }, []Symptom{WrongCharge}},
		{"completion recorded and charged twice", func(r *Run) { r.Records = append(r.Records, *r.record("short", 0)) }, []Symptom{WrongRecord}},
		{"all reports charge 100 times the CPUs", func(r *Run) { r.record("short", 0).Allocated.CPUs = 100 }, []Symptom{WrongCharge}},
		{"no report charges the GPU", func(r *Run) { r.record("train", 0).Allocated.GPUs = 0 }, []Symptom{WrongCharge}},
		{"component starts early", func(r *Run) { r.record("heterogeneous", 1).Start = at(29) }, []Symptom{SplitStart}},
		{"component overcharged", func(r *Run) { r.record("heterogeneous", 1).Allocated.GPUs = 1 }, []Symptom{WrongCharge}},
		{"component without a record", func(r *Run) { j := r.Job("short"); j.Components = slices.Repeat(j.Components, 2) }, []Symptom{WrongRecord}},
		{"charged to another user", func(r *Run) { r.record("short", 0).User = "eve" }, []Symptom{WrongCharge}},
		{"node that its record lacks", func(r *Run) { r.process("train", 1).Node = "n3" }, []Symptom{WrongRecord}},
		{"rank that runs twice", func(r *Run) { r.Proof = append(r.Proof, *r.process("short", 0)) }, []Symptom{WrongRecord}},
		{"launch without a record", func(r *Run) { p := *r.process("short", 0); p.Attempt = 1; r.Proof = append(r.Proof, p) }, []Symptom{WrongRecord}},
		{"records overlap", func(r *Run) { r.record("drained", 0).End = at(433) }, []Symptom{WrongRecord}},
		{"record ends before its start", func(r *Run) { r.record("bug", 0).End = at(499) }, []Symptom{WrongRecord, WrongCharge}},
		{"job ID used twice", func(r *Run) { r.record("bug", 0).ID = r.record("short", 0).ID }, []Symptom{WrongRecord}},

		{"late owner", func(r *Run) { r.Job("owner").Deadline = at(230) }, []Symptom{LateGuarantee}},
		{"start before the begin time", func(r *Run) { r.Job("short").NotBefore = at(12) }, []Symptom{EarlyStart}},
		{"start before the dependency", func(r *Run) { r.Job("array").After = "train" }, []Symptom{EarlyStart}},
		{"start beyond the limit", func(r *Run) { r.Job("heterogeneous").MaxJobs = 1 }, []Symptom{EarlyStart}},
		{"wait for GPUs that need not be borrowed", func(r *Run) { waitBehindGuest(r, allGPUs) }, nil},
		{"wait although such GPUs are left", func(r *Run) { waitBehindGuest(r, oneGPU) }, []Symptom{NeedlessWait}},
		{"wait beside idle nodes", func(r *Run) { r.Job("bug").Submitted = at(480) }, []Symptom{NeedlessWait}},
		{"former groups", func(r *Run) { changeGroups(r, 520) }, []Symptom{WrongGroups}},
		{"recent change of groups", func(r *Run) { changeGroups(r, 560) }, nil},
		{"no groups", func(r *Run) { r.process("short", 0).Groups = nil }, []Symptom{WrongGroups}},

		{"wrong reason", func(r *Run) { r.Explanations[0].Text = "Resources" }, []Symptom{UnexplainedWait}},
		{"no cause of the end", func(r *Run) { r.Explanations[1].Text = "FAILED" }, []Symptom{UnexplainedEnd}},
		{"no explanations", func(r *Run) { r.Explanations = nil }, []Symptom{UnexplainedWait, UnexplainedEnd}},
		{"wrong node blamed", func(r *Run) { r.incident("train").Node = "n2" }, []Symptom{MissingIncident, WrongIncident}},
		{"wrong cause given", func(r *Run) { r.incident("train").Cause = "hang" }, []Symptom{MissingIncident, WrongIncident}},
		{"healthy node also blamed", func(r *Run) { r.blame("spared", 374, "not_responding", "n1") }, []Symptom{WrongIncident}},
		{"save reported as a failure", func(r *Run) { r.blame("drained", 431, "warning", "") }, []Symptom{WrongIncident}},
		{"hang reported before it began", func(r *Run) { r.incident("hangs").At = at(505) }, []Symptom{MissingIncident, WrongIncident}},
		{"former groups just after an absent directory", func(r *Run) { keepGroupsOffline(r, 560) }, nil},
		{"former groups long after an absent directory", func(r *Run) { keepGroupsOffline(r, 490) }, []Symptom{WrongGroups}},
		{"rejected launch", rejectLaunch, nil},
		{"rejected launch reported as a fault", func(r *Run) { rejectLaunch(r); r.blame("rejected", 622, "node_fault", "n2") }, []Symptom{BlamedRejection}},
		{"incident repeated", func(r *Run) { r.Incidents = append(r.Incidents, *r.incident("train")) }, []Symptom{WrongIncident}},
		{"incident left open", func(r *Run) { r.incident("train").Open = true }, []Symptom{WrongIncident}},
		{"incident of an undisturbed job", func(r *Run) { r.blame("short", 15, "health_check", "n3") }, []Symptom{WrongIncident}},
		{"incident of an unknown job", func(r *Run) { r.Incidents = append(r.Incidents, Incident{JobID: "7"}) }, []Symptom{WrongIncident}},
		{"hang without an incident", func(r *Run) { dropIncident(r, "hangs") }, []Symptom{MissingIncident}},

		{"held job", func(r *Run) { r.Queue = map[string]string{"train": "PENDING JobHeldAdmin"} }, []Symptom{Stuck}},
		{"drained node", func(r *Run) { r.OutOfService = []string{"n1 drained"} }, []Symptom{NodeOut}},
		{"node returns late", func(r *Run) { r.event("xid").To = at(200) }, []Symptom{NodeOut}},
		{"missing result", func(r *Run) { r.LostResults = []string{"1"} }, []Symptom{LostResults}},
		{"stray cgroup", func(r *Run) { r.Leftovers = []string{"n1: job_1"} }, []Symptom{Leftover}},

		{"failed command", func(r *Run) { r.Probes[0].Error = "timeout" }, []Symptom{Outage}},
		{"slow command", func(r *Run) { r.Probes[len(r.Probes)-1].Took = time.Minute }, []Symptom{Outage}},
		{"every command takes 29 seconds", func(r *Run) { r.probeTaking(29 * time.Second) }, []Symptom{Outage}},
		{"every command takes 4 seconds", func(r *Run) { r.probeTaking(4 * time.Second) }, []Symptom{Outage}},
		{"no probe", func(r *Run) { r.Probes = nil }, []Symptom{Outage}},
		{"gap in the probes", func(r *Run) { r.Probes = slices.Delete(r.Probes, 100, 110) }, []Symptom{Outage}},
		{"probes end early", func(r *Run) { r.Probes = r.Probes[:400] }, []Symptom{Outage}},

		{"request lost to a fault", func(r *Run) { loseReplica(r); r.Requests[371].Status = 502 }, nil},
		{"request lost to a fault elsewhere", func(r *Run) { r.Requests[371].Status = 502 }, []Symptom{LostRequest}},
		{"request lost without a cause", func(r *Run) { r.Requests[1].Status = 502 }, []Symptom{LostRequest}},
		{"request lost to a restart", func(r *Run) { r.event("leader-loss").Restarts = true; refuse(r, 621, 621) }, nil},
		{"many requests lost to a restart", func(r *Run) { r.event("leader-loss").Restarts = true; refuse(r, 621, 628) }, []Symptom{LostRequest}},
		{"wrong answer", func(r *Run) { r.Requests[1].Text = "" }, []Symptom{LostRequest}},
		{"one 503 beside a replica", func(r *Run) { r.Requests[1].Status = 503 }, []Symptom{LostRequest}},
		{"every other request gets 503", func(r *Run) {
			for i := 0; i < len(r.Requests); i += 2 {
				r.Requests[i].Status = 503
			}
		}, []Symptom{LostRequest, ServiceDown}},
		{"service waits for a GPU", func(r *Run) { evictService(r, 720) }, nil},
		{"service waits too long for a GPU", func(r *Run) { evictService(r, 850) }, []Symptom{ServiceDown}},
		{"answer without a replica", func(r *Run) { evictService(r, 720); r.Requests[710].Status = 200 }, []Symptom{LostRequest}},
		{"preempted replica starts again", func(r *Run) { evictService(r, 720); r.ran("chat", 0, 720, 721, "CANCELLED", "", "n1") }, []Symptom{RevivedReplica}},
		{"replica canceled without a cause", func(r *Run) { r.ran("chat", 3, 800, 810, "CANCELLED", "", "n1") }, []Symptom{WrongState, NeedlessKill}},
		{"service lacks a replica", func(r *Run) { r.Job("chat").Replicas = 3 }, []Symptom{ServiceDown}},
		{"service never returns", func(r *Run) { r.LastRequest.Status = 503 }, []Symptom{ServiceDown}},
		{"no request", func(r *Run) { r.Requests = nil }, []Symptom{ServiceDown}},
		{"gap in the requests", func(r *Run) { r.Requests = slices.Delete(r.Requests, 100, 110) }, []Symptom{ServiceDown}},
		{"gap while the gateway restarts", func(r *Run) {
			r.Requests = slices.Delete(r.Requests, 100, 110)
			r.GatewayRestarts = []Span{{at(100), at(110)}}
		}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := goodRun()
			c.change(r)
			r.settle()
			wantSymptoms(t, r, c.want...)
		})
	}
}

func TestViolations_CompareUsage(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*Run)
		want   []Symptom
	}{
		{"decayed and rounded fair share", func(r *Run) { r.Usage[Sshare]["train"] = Charge{197, 180} }, nil},
		{"missing from fair share", func(r *Run) { delete(r.Usage[Sshare], "train") }, []Symptom{ReportsDiffer}},
		{"missing from its team", func(r *Run) { delete(r.Usage[Sreport], "guests") }, []Symptom{ReportsDiffer}},
		{"missing source", func(r *Run) { delete(r.Usage, REST) }, []Symptom{ReportsDiffer}},
		{"one GPU second less", func(r *Run) { r.Usage[REST]["train"] = Charge{198, 197} }, []Symptom{ReportsDiffer}},
		{"unknown account", func(r *Run) { r.Usage[Sreport]["stranger"] = Charge{1, 0} }, []Symptom{ReportsDiffer}},
		{"CPU time of a record", func(r *Run) { r.record("short", 0).CPUSeconds *= 100 }, []Symptom{WrongCharge}},
		{"record without an end", func(r *Run) { r.record("bug", 0).End = time.Time{} }, []Symptom{Stuck, WrongCharge, ReportsDiffer}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := goodRun()
			c.change(r)
			wantSymptoms(t, r, c.want...)
		})
	}
}

func TestViolations_RejectAnEmptyRun(t *testing.T) {
	wantSymptoms(t, &Run{}, WrongState, ReportsDiffer, Outage, ServiceDown)
}

func TestViolations_NeedEachPieceOfEvidenceOnce(t *testing.T) {
	dropAndRepeat(t, func(r *Run) *[]Record { return &r.Records })
	dropAndRepeat(t, func(r *Run) *[]Process { return &r.Proof })
	dropAndRepeat(t, func(r *Run) *[]Incident { return &r.Incidents })
}

func dropAndRepeat[T any](t *testing.T, list func(*Run) *[]T) {
	for i, piece := range *list(goodRun()) {
		for _, copies := range [][]T{nil, {piece, piece}} {
			r := goodRun()
			*list(r) = slices.Replace(*list(r), i, i+1, copies...)
			if r.settle(); len(Violations(r)) == 0 {
				t.Errorf("a run with %d copies of %+v is accepted", len(copies), piece)
			}
		}
	}
}

func TestViolations_NameTheDisturbance(t *testing.T) {
	r := goodRun()
	r.Requests[800].Status = 502
	r.Events = append(r.Events,
		Event{Name: "before", Span: Span{at(780), at(798)}, Undone: at(798)},
		Event{Name: "during", Span: Span{at(799), at(801)}, Undone: at(801)},
		Event{Name: "after", Span: Span{at(802), at(810)}, Undone: at(810)},
	)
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
	got, err := ParseProof(`1 a 2 3 1 n1 77 start 0 4 0 1,0 9,10
2 a 2 3 1 n2 77 start 1 1 1 - -
3 a 2 3 1 n1 77 hung
9000000 a 2 3 1 n1 77 beat
9000001 a 2 3`)
	micro := time.UnixMicro
	want := []Process{
		{Job: "a", Task: 2, Attempt: 3, Step: "1", Node: "n1", CPUs: 4, GPUs: []string{"0", "1"}, Groups: []string{"10", "9"},
			First: micro(1), Last: micro(9e6), Pauses: []Span{{micro(3), micro(9e6)}}, Notes: []string{Hung}, HungAt: micro(3)},
		{Job: "a", Task: 2, Component: 1, Attempt: 3, Step: "1", Node: "n2", CPUs: 1, Shards: 1, First: micro(2), Last: micro(2)},
	}
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error %v, difference:\n%s", err, diff)
	}
	for _, text := range []string{
		"1 a 0 0 1 n1 77 beat\n",
		"1 a 0 0 1 77 start 0 1 0 - -\n",
		"now a 0 0 1 n1 77 start 0 1 0 - -\n",
		"1 a 0 0 1 n1 77 start 0 many 0 - -\n",
		"1 a 0 0 1 n1 77 start 0 1 0 - -\n2 a 0 0 1 n1 77 misspelled\n",
	} {
		if _, err := ParseProof(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}

func TestViolations_LimitReplicas(t *testing.T) {
	for _, c := range []struct {
		name       string
		state      string // of the first successors
		end        float64
		isExceeded bool
	}{
		{"successors are in their grace time", "PREEMPTED", 813, false},
		{"successors are preempted much later", "PREEMPTED", 860, true},
		{"successors are not preempted", "CANCELLED", 813, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := goodRun()
			r.ran("chat", 3, 800, c.end, c.state, "", "n1")
			r.ran("chat", 4, 800, c.end, c.state, "", "n1")
			r.ran("chat", 5, 810, 902, "CANCELLED", "", "n3")
			r.settle()
			got := slices.ContainsFunc(Violations(r), func(v Violation) bool { return v.Symptom == Unplanned })
			if got != c.isExceeded {
				t.Errorf("the fifth replica is unplanned: got %t, want %t", got, c.isExceeded)
			}
		})
	}
}
