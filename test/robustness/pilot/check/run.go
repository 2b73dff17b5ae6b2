// Package check judges a run of the pilot. It compares the plan, and the proof that the jobs have
// written, with what Muster reports. It imports nothing from the product and does no I/O.
//
// A job has one task, or several if it is an array. Each time that Muster starts a task's script is an attempt.
// Each time that the script starts the program, on all its nodes together, is a launch. An attempt usually has one launch,
// and one record for each component of the job. It has no launch if it is interrupted early, and several if only
// its step is restarted. It gets a further record whenever its nodes or spares change.
//
// Violations trusts the plan and nothing else: evidence that is missing, or that the plan does not call for, is a
// violation. All times come from one clock. allowances.go has every tolerance.
package check

import "time"

// Run is everything that is known about a run. It can be saved as JSON and judged again.
type Run struct {
	// The plan, as it was carried out.
	Span            // from before the first submission until all jobs had ended
	Nodes           []Node
	Jobs            []Job        // including one service
	Events          []Event      // oldest first
	Memberships     []Membership // oldest first
	GatewayRestarts []Span       // in which the service was not called

	// What really happened.
	Proof       []Process
	Leftovers   []string  // processes, mounts, cgroups and files that outlived the jobs
	LostResults []string  // IDs of completed jobs whose results are missing
	Probes      []Probe   // throughout Span, each ProbeInterval after the end of the one before
	Requests    []Request // to the service; the same with RequestInterval
	LastRequest Request   // after Span, just before the service is deleted

	// What Muster reports.
	Refusals     map[string]string            // error messages of submissions, by job name
	Records      []Record                     // from sacct --duplicates
	Usage        map[Source]map[string]Charge // by account; all three sources are required
	Incidents    []Incident
	Explanations []Explanation
	Queue        map[string]string // state and reason of the jobs that are left at the end, by name
	OutOfService []string          // nodes that take no jobs at the end, with the reason
}

// Span is a period of time.
type Span struct{ From, To time.Time }

// Resources are amounts of what a node offers.
type Resources struct {
	CPUs     int
	MemoryMB int
	GPUs     int // whole ones
	Shards   int // a node's shards are spread evenly over its GPUs; a GPU is used either whole or in shards
}

// Node is a compute node. Its GPUs have the indexes "0", "1" and so on.
type Node struct {
	Name string
	Resources
	GPUType  string
	Reserved bool // only for components that name it in On
}

// Job is a planned job.
type Job struct {
	Name    string
	Entries []string // the table entries that it combines; only for reports
	User    string
	Account string
	Team    string // the parent of Account; the parent of a team is "root"

	// What it requests.
	Tasks        int         // number of array tasks; 1 for other jobs, and 0 for a service
	Replicas     int         // of a service. Each replica that ever starts is a task, whose index is its job ID.
	Components   []Component // one, unless it is heterogeneous
	Standing     Standing
	MayNotBorrow bool          // it has no guarantee and cannot be requeued; all such jobs share the GPUs that nobody is guaranteed
	TimeLimit    time.Duration // 0 if it has none; a restart in place does not renew it
	ScriptOnly   bool          // its program runs on its first node only; otherwise once on each node
	HidesGroups  bool          // it runs in a container, where it cannot see its groups

	// When it may and must start.
	Submitted time.Time
	NotBefore time.Time // zero if it may start at once
	After     string    // the job that must complete first, if any
	MaxJobs   int       // how many tasks and components of its account may run at once; 0 for any number
	Deadline  time.Time // by which its guarantee must let it start; zero if there is none

	// How it responds to interruptions.
	Recovers      bool     // it must reach State even if it is interrupted
	RunsOnce      bool     // it must not start again if it is interrupted
	FailsWithNode bool     // it must not start again after NODE_FAIL
	InPlace       bool     // it keeps its healthy nodes, and is charged, while it recovers
	RestartsStep  bool     // after a node failure, its program is launched again within the attempt
	Checkpoints   bool     // it asks to be warned of drains, evictions, resizes and its time limit
	OnWarning     Response // of its program
	Retries       int      // how often in a row it is restarted after its program has failed by itself

	// How it must end.
	State         string
	Mishap        string // Hung or Aborted if its program does that; only once, if State is COMPLETED
	ExceedsMemory bool   // its program does, which is not retried
	WaitCause     string // a regular expression for the explanation of its wait; "" if none was asked for
	EndCause      string // the same for the explanation of State
}

// Component is what a job, or one component of a heterogeneous job, requests.
type Component struct {
	Nodes    int
	MaxNodes int // up to which an elastic job may grow; 0 for other jobs
	Spares   int // nodes that it holds and is charged for besides; it may lack them after a fault
	PerNode  Resources
	GPUType  string   // "" for any, but the same on all nodes
	On       []string // the nodes that it may use; nil for all that are not reserved
}

// Standing says for whom a job may be evicted: for a job with a standing that comes earlier in this list.
type Standing int

// Standings.
const (
	Guaranteed  Standing = iota // it may only be moved, for another such job, and must then run again at once
	Borrowing                   // only after ReclaimMinRunTime
	Preemptible                 // it is in a lower partition
)

// Response is what a program does when it is warned.
type Response int

// Responses.
const (
	Saves   Response = iota // it notes Warned, and exits as Muster asks
	Dies                    // it notes Warned, and dies from the signal
	Ignores                 // it notes nothing, and ignores SIGTERM too
)

// Effect says what an event may do to the jobs that it hits.
type Effect int

// Effects, from the mildest.
const (
	Harmless Effect = iota
	Warns           // jobs may be asked to save a checkpoint and move
	Kills           // jobs may be ended
)

// Event is a disturbance. Its node need not take new jobs while it lasts.
type Event struct {
	Name     string
	Effect   Effect
	Suspect  bool     // noise that looks like a real fault if a program that met it fails
	Delays   bool     // starts, programs and ends on its node may have to wait until it is over
	Restarts bool     // each daemon restarts once, which postpones timeouts and may cost a few requests
	Offline  bool     // the directory is absent, so SSSD answers with the groups that it last saw
	Silences bool     // its node cannot be reached
	Drops    bool     // packets of its node are lost, but the connections may survive
	Causes   []string // those that an incident may give for it
	Node     string   // the node that it hits; "" for the whole cluster
	GPUs     []string // the indexes of the GPUs that it hits; nil for the whole node
	// ExpiresLeases means that no node reaches a leader for longer than a lease, and Leaderless that no command does either.
	ExpiresLeases, Leaderless bool
	// StopsNoded means that its nodes' daemons do not run, which is how a development cluster imitates a lost network.
	StopsNoded bool

	Span             // until all nodes were in service again
	Undone time.Time // when the driver had ended the disturbance; Muster needed the rest of Span
	// Muster is known to have reported the hardware as broken from Reported to Repaired. Both are zero
	// for other events. Nothing may start on broken hardware, nor keep running on a broken GPU.
	Reported, Repaired time.Time
}

// Membership is a user's set of groups from a point in time.
type Membership struct {
	User   string
	From   time.Time
	Groups []string // GIDs, sorted as strings
}

// Process is one run of a job's program on one node, as the program itself has seen it.
type Process struct {
	Job       string // name
	Task      int    // array index, or 0
	Component int    // of a heterogeneous job, or 0
	Attempt   int    // from 0
	Step      string // the processes of a launch have the same Attempt and Step
	Node      string
	CPUs      int
	GPUs      []string // indexes of its whole GPUs
	Shards    int
	Groups    []string // GIDs, sorted as strings; nil if it cannot see them

	First, Last time.Time // its signs of life, of which it gives two a second
	Pauses      []Span    // in which it gave none for more than a few seconds
	Notes       []string  // none if it was killed
	HungAt      time.Time // the time of the note Hung
}

// Notes of a process.
const (
	// Finished means that it exits as planned, be that with success, a bug or too much memory.
	Finished = "finished"
	// Hung means that it has stopped making progress, as planned. It must be ended after HangTimeout.
	Hung = "hung"
	// Aborted means that it fails as planned, and will succeed when it is restarted.
	Aborted = "aborted"
	// Warned means that it leaves because of a checkpoint warning.
	Warned = "warned"
	// Crashed means that it leaves because its device has failed.
	Crashed = "crashed"
	// Misplaced means that its surroundings are not what the job's options asked for.
	Misplaced = "misplaced"
)

// Record is an accounting record: one attempt of a component, or a part of one.
type Record struct {
	Job       string // name
	ID        string // raw job ID; each component of each task has its own
	Task      int    // array index, or 0
	Component int    // of a heterogeneous job, or 0
	Attempt   int    // from 0
	User      string
	Account   string
	// State is the job's planned state or, after an interruption, NODE_FAIL for a fault or a rejected launch, PREEMPTED
	// for an eviction, RESIZING for a change of nodes, and REQUEUED for another restart. A replica that is retired is
	// CANCELLED. The components that an interruption has spared may be REQUEUED instead.
	State      string
	Comment    string    // only for reports
	Nodes      []string  // without spares
	Spares     int       // sacct does not name them
	Allocated  Resources // in total, with spares
	Start, End time.Time // rounded down to seconds; End is zero while it runs
	CPUSeconds float64
}

// Source is a report of usage.
type Source string

// Sources.
const (
	Sreport Source = "sreport" // also has the sums of the teams and of "root"
	Sshare  Source = "sshare"  // the same, but it decays, and rounds GPU time down to minutes
	REST    Source = "REST"    // has only the accounts of jobs
)

// Charge is the usage of an account.
type Charge struct{ CPUSeconds, GPUSeconds float64 }

// Incident is an entry of muster incidents. Each event, hang or retry that interrupts an attempt has one.
type Incident struct {
	JobID   string
	Attempt int
	Cause   string    // one of an event's Causes, or "hang" or "crash"
	Node    string    // the node that it blames, if any
	At      time.Time // of the detection
	Open    bool      // the job has neither resumed nor ended
}

// Explanation is the output of muster why for a job with a WaitCause or an EndCause.
type Explanation struct {
	Job   string
	Ended bool // otherwise the job was pending
	Text  string
}

// Probe is one try of sbatch, squeue and scancel.
type Probe struct {
	At    time.Time
	Took  time.Duration
	Error string
}

// Request is one call of the service. A replica answers with status 200 and "hello".
type Request struct {
	At     time.Time
	Took   time.Duration
	Status int    // of HTTP; 0 if there was no response
	Text   string // the body, or the error
}
