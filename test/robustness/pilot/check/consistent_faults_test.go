package check

import (
	"slices"
	"testing"
	"time"
)

// In these runs the records, usage, proof and incidents agree with each other. Only the behavior is wrong.
func TestViolations_RejectConsistentWrongRuns(t *testing.T) {
	tests := []struct {
		name   string
		want   Symptom
		job    string // "" for any
		change func(r *Run)
	}{
		{"two borrowers are evicted where one would make room", NeedlessKill, "", func(r *Run) {
			half := Resources{CPUs: 1, MemoryMB: 100, GPUs: 2}
			r.forget("guest", 0)
			r.Job("guest").Components[0].PerNode = half
			j := r.submit("visitor", 210, half)
			j.Standing, j.Team = Borrowing, "guests"
			for _, name := range []string{"guest", "visitor"} {
				r.ran(name, 0, 210, 230, "PREEMPTED", "", "n3")
				r.ran(name, 0, 232, 270, "COMPLETED", Finished, "n2")
			}
			r.process("visitor", 0).GPUs = []string{"2", "3"}
			r.process("visitor", 1).GPUs = []string{"2", "3"}
		}},
		{"a borrower is evicted although the owner fits on an idle node", NeedlessKill, "guest", func(r *Run) {
			r.Job("owner").Components[0].On = nil
		}},
		{"an elastic job shrinks although nobody needs its node", NeedlessWarning, "elastic", func(r *Run) {
			r.forget("elastic", 0)
			r.ran("elastic", 0, 300, 310, "RESIZING", Warned, "n1", "n2")
			r.ran("elastic", 0, 310, 340, "COMPLETED", Finished, "n1")
		}},
		{"a job is killed at its time limit without the warning that it asked for", MissingWarning, "endless", func(r *Run) {
			r.Job("endless").Checkpoints = true
		}},
		{"a drained job restarts on the node that is being drained", BrokenDevice, "drained", func(r *Run) {
			r.forget("drained", 1)
			r.ran("drained", 0, 432, 450, "COMPLETED", Finished, "n1")
		}},
		{"a job is charged for a spare that another job uses", Oversubscribed, "", func(r *Run) {
			j := r.submit("insured", 700, allGPUs)
			j.InPlace, j.Components[0].Spares, j.Components[0].On = true, 1, []string{"n1", "n2"}
			r.ran("insured", 0, 700, 780, "COMPLETED", Finished, "n1")
			r.submit("squatter", 710, allGPUs)
			r.ran("squatter", 0, 710, 770, "COMPLETED", Finished, "n2")
		}},
		{"a job loses its spare when its program is retried", WrongResources, "retried", func(r *Run) {
			r.Job("retried").Components[0].Spares = 1
			first := r.record("retried", 0)
			first.Spares, first.Allocated = 1, noGPU.times(2)
		}},
		{"a job with a spare waits for its dead node to return", SlowRecovery, "spared", func(r *Run) {
			e := r.event("power-loss")
			e.Undone, e.To = at(428), at(429)
			r.record("fragile", 0).End, r.incident("fragile").At = at(428), at(428)
			r.forget("spared", 0)
			r.ran("spared", 0, 350, 370, "NODE_FAIL", "", "n3", "n2")
			r.record("spared", 0).End = at(429)
			r.ran("spared", 0, 429, 448, "COMPLETED", Finished, "n3", "n2")
			r.process("spared", 3).GPUs = []string{"1"}
			r.blame("spared", 374, "not_responding", "n2")
		}},
		{"a job is lost on a node that was already known to be silent", BrokenDevice, "latecomer", func(r *Run) {
			j := r.submit("latecomer", 384, noGPU)
			j.Recovers, j.RunsOnce = false, true
			r.ran("latecomer", 0, 384, 388, "NODE_FAIL", "", "n2")
			r.Proof = r.Proof[:len(r.Proof)-1]
			r.blame("latecomer", 388, "reboot", "n2")
		}},
		{"a running program is frozen while there is no leader", NeedlessPause, "endless", func(r *Run) {
			r.process("endless", 0).Pauses = []Span{{at(620), at(630)}}
		}},
		{"a healthy replica is replaced after a change of leader", NeedlessKill, "chat", func(r *Run) {
			r.record("chat", 0).End, r.process("chat", 0).Last = at(629), at(629.1)
			r.ran("chat", 3, 630, 902, "CANCELLED", "", "n4")
		}},
		{"the service fails while a node without replicas is down", LostRequest, "", func(r *Run) {
			for second := 371; second < 380; second++ {
				r.Requests[second].Status, r.Requests[second].Text = 503, "no replica is ready"
			}
		}},
		{"commands fail while a compute node is down", Outage, "", func(r *Run) {
			for i, p := range r.Probes {
				if p.At.After(at(371)) && p.At.Before(at(385)) {
					r.Probes[i].Error = "sbatch: cannot reach the controller"
				}
			}
		}},
		{"a job that finished just before a fault runs again", RanAgain, "train", func(r *Run) {
			p := r.process("train", 0)
			p.Last, p.Notes = at(97), []string{Finished}
		}},
		{"a drain is recorded as a node failure", WrongState, "drained", func(r *Run) {
			r.record("drained", 0).State = "NODE_FAIL"
		}},
		{"an incident for a broken GPU names no node", MissingIncident, "train", func(r *Run) {
			r.incident("train").Node = ""
		}},
		{"a fault of one array task also restarts a task on another GPU", NeedlessKill, "train", func(r *Run) {
			r.Job("train").Tasks = 2
			r.ran("train", 1, 0, 100, "NODE_FAIL", "", "n1")
			r.ran("train", 1, 102, 200, "COMPLETED", Finished, "n3")
			r.process("train", 2).GPUs = []string{"1"}
			r.Incidents = append(r.Incidents, Incident{JobID: r.record("train", 2).ID, Cause: "health_check", Node: "n1", At: at(100.2)})
		}},
		{"a requeued job gets only the rest of its time limit", NeedlessKill, "train", func(r *Run) {
			j := r.Job("train")
			j.State, j.TimeLimit = "TIMEOUT", 2*time.Minute
			r.forget("train", 1)
			r.ran("train", 0, 102, 122, "TIMEOUT", "", "n2")
		}},
		{"the ranks of a job run one after the other", WrongCharge, "pair", func(r *Run) {
			r.submit("pair", 700, oneGPU).Components[0].Nodes = 2
			r.ran("pair", 0, 700, 760, "COMPLETED", Finished, "n1", "n2")
			r.process("pair", 0).Last, r.process("pair", 1).First = at(730), at(730.5)
		}},
		{"a guaranteed job is moved for one that could have used its destination", NeedlessKill, "guest", func(r *Run) {
			j := r.Job("guest")
			j.Standing, j.Team = Guaranteed, "owners"
			r.Job("owner").Components[0].On = []string{"n2", "n3"}
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := goodRun()
			tt.change(r)
			r.settle()
			got := Violations(r)
			if !slices.ContainsFunc(got, func(v Violation) bool { return v.Symptom == tt.want && (tt.job == "" || v.Job == tt.job) }) {
				t.Errorf("Violations() = %v, want %v for job %q", got, tt.want, tt.job)
			}
		})
	}
}
