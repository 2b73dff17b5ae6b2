// Package steps runs the node-local part of job steps. It launches tasks through the shepherd and
// relays their input, output, signals and exit status to and from srun.
//
// A Runner belongs to noded, which it reaches through the Host interface. Each gRPC stream from
// srun's agent carries a signed grant and becomes a step with one task per rank. Streams can
// resume after a lost connection or a restart of noded without losing data.
package steps

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/panics"
	"muster/job"
	"muster/noded/data/postmortem"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/inventory"
	"muster/noded/shepherd"
)

// Config holds the node settings that steps need. It does not change after New.
type Config struct {
	Node     string // node name
	BootID   string // identifies the current boot of the node
	Socket   string // path of the agent's socket, passed to tasks as MUSTER_SOCKET
	SpoolDir string // holds the tasks' pipes
	Shepherd string // path of muster-shepherd, which also runs task prologs and PMI
	// HasCgroups is true if jobs run in cgroups, and RestrictsDevices if those deny access to
	// unallocated devices.
	HasCgroups, RestrictsDevices bool
	// Verify checks that a message was signed by a controller.
	Verify func(message, signature, certificate []byte) error
	// CheckStep returns those of a step's lost connections that the controllers have given up. If it is nil, steps wait for
	// their srun indefinitely.
	CheckStep func(context.Context, *api.StepCheckRequest) []api.LostNode
	// Inventory returns the node's current hardware inventory.
	Inventory func() *inventory.Inventory
	// GPUUsage returns the peak and the current GPU usage of a task or batch script that may use the
	// given devices. It is safe for concurrent use.
	GPUUsage  func(task shepherd.Key, devices []*pb.AllocatedGres) (peak, current job.TaskGPUUsage)
	Examiner  *postmortem.Examiner
	LeaderNow func() time.Time // current time on the leader's clock
	Log       *slog.Logger
	Panics    *panics.Guard
}

// Host is the node daemon as seen by a Runner. All methods except Post and RunWorker must be
// called on its event loop.
type Host interface {
	// Post queues f to run on the event loop, unless ctx is canceled first.
	Post(ctx context.Context, f func())
	// RunWorker runs f in the background once a worker is free, unless ctx is canceled first.
	RunWorker(ctx context.Context, f func())
	// Shepherd returns the current connection to the shepherd.
	Shepherd() *shepherd.Client
	// Job returns the attempt in which the user uid wants to run a step. It returns
	// ErrJobNotStarted if the attempt may still start here; any other error tells the user why the
	// step cannot run.
	Job(attempt shepherd.Key, uid uint32) (*Job, error)
	// EndingJob returns uid's attempt if it is being terminated or its script has exited, as long as its cleanup
	// waits for its steps, and nil otherwise. Steps can be resumed in it, but not launched.
	EndingJob(attempt shepherd.Key, uid uint32) *Job
	// Script returns the Launch and Tracker of uid's attempt and the PID of its batch script, or nil
	// if no such script runs here.
	Script(attempt shepherd.Key, uid uint32) (j *Job, pid int)
	// InKillWait reports whether an attempt is being terminated with a delay before SIGKILL.
	InKillWait(attempt shepherd.Key) bool
	// AfterReconcile calls f on the event loop once the leader has told whether an attempt of a previous noded process
	// is being terminated, or at the latest ReconnectTime after the restart. For any other attempt it calls f at once.
	AfterReconcile(attempt shepherd.Key, f func())
	// SignalStep delivers a signal other than SIGKILL that the srun of a step has sent.
	SignalStep(attempt shepherd.Key, step uint32, sig unix.Signal)
	// LaunchFailed reports that a task of the job l could not be launched, possibly because of a
	// fault of the node.
	LaunchFailed(l *pb.Launch)
	// TaskExited reports a task's exit record, so that its usage can be separated from the
	// attempt's.
	TaskExited(e *shepherd.Exit)
	// TasksEnded reports that some of an attempt's tasks have exited and been cleaned up. A
	// terminating attempt may be waiting for its last task.
	TasksEnded(ctx context.Context, attempt shepherd.Key)
}

// ErrJobNotStarted means that a job has not reached this node yet or is still starting.
var ErrJobNotStarted = errors.New("the job has not started yet")

// ErrJobStarting is the ErrJobNotStarted of a job that this node is preparing, for example by running its
// prolog or staging in its data.
var ErrJobStarting = fmt.Errorf("%w: the node is preparing it", ErrJobNotStarted)

// Job describes a running attempt to the steps in it.
type Job struct {
	ScriptPeak *cgroup.MemoryPeak // of the batch script; set by Host.Script
	Launch     *pb.Launch
	Tracker    ProcTracker
	Hooks      *hook.Attempt
	Lease      shepherd.Lease
}

// ProcTracker tracks a job's processes. It is a *cgroup.Job or, without cgroups, a *procs.Tracker.
type ProcTracker interface {
	// NonStepPIDs returns the processes that do not belong to a step.
	NonStepPIDs() []int
	// NonStepMemory reads the memory of those processes.
	NonStepMemory() cgroup.Memory
	// OOMKills returns how many processes were killed for exceeding the memory limit.
	OOMKills() uint64
}

// Runner runs the steps of a node's jobs. Its methods must be called on the Host's event loop
// unless documented otherwise.
type Runner struct {
	cfg     Config
	host    Host
	tasks   map[shepherd.Key]*task
	epilogs map[shepherd.Key]chan processResult // running epilogs and helpers
	orphans map[shepherd.Key]*orphan            // inherited tasks whose srun has not reconnected
	watched map[shepherd.Key]bool               // steps for which watchOrphans runs
	waiting map[*step]chan error                // steps that arrived before their job

	// By attempt, until Forget.
	failures     map[shepherd.Key][]api.StepFailure // by attempt
	killed       map[shepherd.Key]map[uint32]bool   // IDs of the steps that were killed singly
	lostShepherd map[shepherd.Key]bool              // an earlier shepherd may have run tasks

	// Safe for concurrent use.
	steps        *stepTable // running steps
	taskQuota    *quota
	memoryQuota  *quota
	helperBudget atomic.Int64 // remainder of helperBudgetBytes
	inputBudget  atomic.Int64 // remainder of inputBudget

	pmixRequested atomic.Bool // a step has asked for PMIx since noded started
}

// New returns a Runner for a node.
func New(cfg Config, host Host) *Runner {
	r := &Runner{cfg: cfg, host: host, tasks: map[shepherd.Key]*task{}, epilogs: map[shepherd.Key]chan processResult{},
		orphans: map[shepherd.Key]*orphan{}, waiting: map[*step]chan error{}, steps: newStepTable(),
		watched: map[shepherd.Key]bool{}, failures: map[shepherd.Key][]api.StepFailure{},
		killed: map[shepherd.Key]map[uint32]bool{}, lostShepherd: map[shepherd.Key]bool{},
		taskQuota: newQuota("tasks", taskCapacity()), memoryQuota: newQuota("bytes of environments, arguments and sattach buffers", memoryCapacity)}
	r.helperBudget.Store(helperBudgetBytes)
	r.inputBudget.Store(inputBudget)
	return r
}

// Handler returns the gRPC service that serves steps until ctx, the daemon's context, is canceled.
// Tasks keep running after that: the shepherd holds their pipes, and srun reconnects to the next
// noded process. It is safe for concurrent use.
func (r *Runner) Handler(ctx context.Context) pb.NodeServer { return &server{runner: r, ctx: ctx} }
