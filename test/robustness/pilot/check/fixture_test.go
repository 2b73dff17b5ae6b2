package check

import (
	"fmt"
	"slices"
	"time"
)

// This file has a correct run, and helpers with which a test can change it.

// at returns a time of the run.
func at(seconds float64) time.Time {
	return time.Unix(1_800_000_000, 0).Add(time.Duration(seconds * float64(time.Second)))
}

var (
	noGPU    = Resources{CPUs: 1, MemoryMB: 100}
	oneGPU   = Resources{CPUs: 1, MemoryMB: 100, GPUs: 1}
	allGPUs  = Resources{CPUs: 2, MemoryMB: 200, GPUs: 4}
	oneShard = Resources{CPUs: 1, MemoryMB: 100, Shards: 1}
)

// goodRun returns a run of 900 seconds without violations. n5 and n6 have A100s, and n6 is reserved.
func goodRun() *Run {
	r := &Run{Span: Span{at(0), at(900)}, Memberships: []Membership{{User: "bob", Groups: []string{"100"}}}}
	for i, model := range []string{"h100", "h100", "h100", "h100", "a100", "a100"} {
		r.Nodes = append(r.Nodes, Node{fmt.Sprint("n", i+1), Resources{CPUs: 16, MemoryMB: 4096, GPUs: 4, Shards: 8}, model, i == 5})
	}
	r.Events = []Event{
		{Name: "throttling", Node: "n1", GPUs: []string{"0"}, Span: Span{at(40), at(45)}, Undone: at(44)},
		{Name: "xid", Effect: Kills, Causes: []string{"health_check"}, Node: "n1", GPUs: []string{"0"},
			Span: Span{at(100), at(120)}, Reported: at(101), Repaired: at(119), Undone: at(119)},
		{Name: "power-loss", Effect: Kills, Delays: true, Silences: true, Causes: []string{"not_responding", "reboot"}, Node: "n2",
			Span: Span{at(370), at(390)}, Undone: at(388)},
		{Name: "drain", Effect: Warns, Causes: []string{"drain"}, Node: "n1", Span: Span{at(430), at(437)}, Undone: at(436)},
		{Name: "leader-loss", Delays: true, Span: Span{at(620), at(630)}, Undone: at(629)},
	}
	addUndisturbedJobs(r)
	addInterruptedJobs(r)
	addFaultyJobs(r)
	addServiceAndProbes(r)
	r.settle()
	return r
}

func addUndisturbedJobs(r *Run) {
	r.submit("short", 10, noGPU)
	r.ran("short", 0, 10, 18, "COMPLETED", Finished, "n3")

	// An array of containers waits for "short", and runs one task at a time.
	j := r.submit("array", 12, oneGPU)
	j.Tasks, j.After, j.MaxJobs, j.WaitCause, j.HidesGroups = 2, "short", 1, "Dependency", true
	j.Components[0].GPUType = "a100"
	r.ran("array", 0, 18, 30, "COMPLETED", Finished, "n5")
	r.ran("array", 1, 30, 42, "COMPLETED", Finished, "n5")
	r.Explanations = append(r.Explanations, Explanation{Job: "array", Text: "Dependency: job 100"})

	j = r.submit("heterogeneous", 30, oneGPU)
	j.Components = append(j.Components, Component{Nodes: 1, PerNode: noGPU})
	r.ran("heterogeneous", 0, 30, 60, "COMPLETED", Finished, "n3", "n4")
}

func addInterruptedJobs(r *Run) {
	// The Xid makes "train" move from n1 to n2.
	r.submit("train", 0, oneGPU)
	r.ran("train", 0, 0, 100, "NODE_FAIL", "", "n1")
	r.ran("train", 0, 102, 200, "COMPLETED", Finished, "n2")
	r.blame("train", 100.2, "health_check", "n1")

	// "owner" reclaims n3 from "guest".
	j := r.submit("guest", 210, allGPUs)
	j.Standing, j.Team = Borrowing, "guests"
	r.ran("guest", 0, 210, 230, "PREEMPTED", "", "n3")
	r.ran("guest", 0, 232, 270, "COMPLETED", Finished, "n2")
	j = r.submit("owner", 229, oneGPU)
	j.Deadline, j.Components[0].On = at(229).Add(ReclaimTime), []string{"n3"}
	r.ran("owner", 0, 230, 250, "COMPLETED", Finished, "n3")

	j = r.submit("elastic", 300, allGPUs)
	j.InPlace, j.Checkpoints, j.Components[0].MaxNodes = true, true, 2
	r.ran("elastic", 0, 300, 310, "RESIZING", Warned, "n1")
	r.ran("elastic", 0, 310, 340, "COMPLETED", Finished, "n1", "n2")

	// n2 loses power. "spared" replaces it when its lease has expired, and "fragile" ends when the node is back.
	j = r.submit("spared", 350, oneGPU)
	j.InPlace, j.Components[0].Nodes, j.Components[0].Spares = true, 2, 1
	r.ran("spared", 0, 350, 370, "NODE_FAIL", "", "n1", "n2")
	r.record("spared", 0).End = at(381)
	r.ran("spared", 0, 381, 400, "COMPLETED", Finished, "n1", "n3")
	r.blame("spared", 374, "not_responding", "n2")
	j = r.submit("fragile", 350, noGPU)
	j.Recovers, j.RunsOnce = false, true
	r.ran("fragile", 0, 350, 370, "NODE_FAIL", "", "n2")
	r.record("fragile", 0).End = at(388)
	r.blame("fragile", 388, "reboot", "n2")

	r.submit("drained", 410, oneGPU).Checkpoints = true
	r.ran("drained", 0, 410, 431, "REQUEUED", Warned, "n1")
	r.ran("drained", 0, 432, 450, "COMPLETED", Finished, "n2")
	r.blame("drained", 430, "drain", "n1")
}

func addFaultyJobs(r *Run) {
	j := r.submit("bug", 500, oneGPU)
	j.State, j.EndCause = "FAILED", "exited with code 3"
	r.ran("bug", 0, 500, 510, "FAILED", Finished, "n1")
	r.Explanations = append(r.Explanations, Explanation{Job: "bug", Ended: true, Text: "The script exited with code 3."})

	r.submit("hangs", 500, noGPU).Mishap = Hung
	r.ran("hangs", 0, 500, 531, "REQUEUED", Hung, "n2")
	r.process("hangs", 0).HungAt = at(510)
	r.ran("hangs", 0, 532, 540, "COMPLETED", Finished, "n2")
	r.blame("hangs", 531, "hang", "")

	j = r.submit("retried", 500, noGPU)
	j.Mishap, j.InPlace, j.Retries = Aborted, true, 3
	r.ran("retried", 0, 500, 510, "REQUEUED", Aborted, "n3")
	r.ran("retried", 0, 510, 520, "COMPLETED", Finished, "n3")
	r.blame("retried", 510.2, "crash", "")

	j = r.submit("endless", 600, noGPU)
	j.State, j.TimeLimit = "TIMEOUT", time.Minute
	r.ran("endless", 0, 600, 660, "TIMEOUT", "", "n1")
}

func addServiceAndProbes(r *Run) {
	j := r.submit("chat", -10, oneShard)
	j.Tasks, j.Replicas, j.Standing, j.Team, j.State, j.Recovers = 0, 2, Borrowing, "guests", "CANCELLED", false
	r.ran("chat", 1, -10, 902, "CANCELLED", "", "n4")
	r.ran("chat", 2, -10, 902, "CANCELLED", "", "n5")
	for second := range 900 { // Requests[i] is made at second i
		r.Requests = append(r.Requests, Request{At: at(float64(second)), Took: time.Millisecond, Status: 200, Text: "hello"})
	}
	r.LastRequest = Request{At: at(901), Status: 200, Text: "hello"}
	r.probeTaking(100 * time.Millisecond)
}

// probeTaking replaces the probes by ones that each take a given time.
func (r *Run) probeTaking(took time.Duration) {
	r.Probes = nil
	for t := r.From; t.Before(r.To); t = t.Add(took + ProbeInterval) {
		r.Probes = append(r.Probes, Probe{At: t, Took: took})
	}
}

// submit plans a job on one node that must complete. The pointer is valid until the next call.
func (r *Run) submit(name string, second float64, perNode Resources) *Job {
	r.Jobs = append(r.Jobs, Job{
		Name: name, User: "bob", Account: name, Team: "owners", Tasks: 1, Components: []Component{{Nodes: 1, PerNode: perNode}},
		Submitted: at(second), Recovers: true, State: "COMPLETED",
	})
	return r.Job(name)
}

// ran adds the records and processes of a task's next attempt. The processes live from start+0.5 to end+0.1, have the first
// GPUs of their nodes, and leave the note unless it is "". Each component of a heterogeneous job gets one of the nodes.
func (r *Run) ran(name string, task int, start, end float64, state, note string, nodes ...string) {
	j, number := r.Job(name), 0
	for _, record := range r.Records {
		if record.Job == name && record.Task == task {
			number = record.Attempt + 1
		}
	}
	firstID := 100 * (1 + slices.IndexFunc(r.Jobs, func(j Job) bool { return j.Name == name }))
	for component, request := range j.Components {
		own, each := nodes, request.PerNode
		if len(j.Components) > 1 {
			own = []string{nodes[component]}
		}
		r.Records = append(r.Records, Record{
			Job: name, ID: fmt.Sprint(firstID + task + component), Task: task, Component: component, Attempt: number, User: j.User, Account: j.Account,
			State: state, Nodes: own, Spares: request.Spares, Allocated: each.times(len(own) + request.Spares), Start: at(start), End: at(end),
		})
		for _, node := range own {
			p := Process{
				Job: name, Task: task, Component: component, Attempt: number, Step: "0", Node: node,
				CPUs: each.CPUs, Shards: each.Shards, First: at(start + 0.5), Last: at(end + 0.1),
			}
			for gpu := range each.GPUs {
				p.GPUs = append(p.GPUs, fmt.Sprint(gpu))
			}
			if !j.HidesGroups {
				p.Groups = []string{"100"}
			}
			if note != "" {
				p.Notes = []string{note}
			}
			r.Proof = append(r.Proof, p)
		}
	}
}

// blame adds an incident to a job's first attempt.
func (r *Run) blame(name string, second float64, cause, node string) {
	r.Incidents = append(r.Incidents, Incident{JobID: r.record(name, 0).ID, Cause: cause, Node: node, At: at(second)})
}

// forget removes the records, processes and incidents of a job from an attempt on.
func (r *Run) forget(name string, attempt int) {
	id := r.record(name, 0).ID
	r.Incidents = slices.DeleteFunc(r.Incidents, func(i Incident) bool { return i.JobID == id && i.Attempt >= attempt })
	r.Records = slices.DeleteFunc(r.Records, func(record Record) bool { return record.Job == name && record.Attempt >= attempt })
	r.Proof = slices.DeleteFunc(r.Proof, func(p Process) bool { return p.Job == name && p.Attempt >= attempt })
}

// settle makes CPUSeconds and Usage agree with the records. Call it after changing those, so that a wrong run is not
// rejected merely for its sums.
func (r *Run) settle() {
	r.Usage = map[Source]map[string]Charge{REST: {}, Sreport: {}, Sshare: {}}
	for i := range r.Records {
		record := &r.Records[i]
		seconds := record.End.Sub(record.Start).Seconds()
		record.CPUSeconds = seconds * float64(record.Allocated.CPUs)
		for source, usage := range r.Usage {
			accounts := []string{record.Account}
			if j := r.Job(record.Account); j != nil && source != REST {
				accounts = append(accounts, j.Team, "root")
			}
			for _, account := range accounts {
				usage[account] = Charge{usage[account].CPUSeconds + record.CPUSeconds, usage[account].GPUSeconds + seconds*float64(record.Allocated.GPUs)}
			}
		}
	}
}

// record returns the nth record of a job, from 0.
func (r *Run) record(name string, n int) *Record {
	return nth(r.Records, n, func(record Record) bool { return record.Job == name })
}

// process returns the nth process of a job, from 0.
func (r *Run) process(name string, n int) *Process {
	return nth(r.Proof, n, func(p Process) bool { return p.Job == name })
}

// incident returns the first incident of a job.
func (r *Run) incident(name string) *Incident {
	return nth(r.Incidents, 0, func(i Incident) bool { return i.JobID == r.record(name, 0).ID })
}

func (r *Run) event(name string) *Event {
	return nth(r.Events, 0, func(e Event) bool { return e.Name == name })
}

func nth[T any](list []T, n int, matches func(T) bool) *T {
	for i := range list {
		if matches(list[i]) {
			if n--; n < 0 {
				return &list[i]
			}
		}
	}
	panic("the run has no such element")
}
