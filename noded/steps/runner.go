// Package steps runs the part of each job step that is on one node: it has the shepherd
// start the tasks, and carries what they read, write and come to between them and their srun.
package steps

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/noded/inventory"
	"muster/noded/shepherd"
)

// Config is what steps have to know of their node. It stays as it is.
type Config struct {
	Node     string // name
	BootID   string // which life of the node this is
	Socket   string // that of the node's agent, for the tasks' MUSTER_SOCKET
	SpoolDir string // for the tasks' pipes
	Shepherd string // program; it also runs the prologs of tasks and answers MPI programs
	// Groups tells whether jobs have control groups, DeviceRules whether those keep devices
	// from jobs and tasks that were not given them.
	Groups, DeviceRules bool
	// Verify checks that a controller has signed a message.
	Verify func(message, signature, certificate []byte) error
	// Reach connects to another node, for a step that is there, too, and returns what to call
	// when that is not needed any more; nil: no node is reached through this one.
	Reach func(name, addr string) (*grpc.ClientConn, func(), error)
	// Inventory is what the node has, as far as it is known now.
	Inventory func() *inventory.Inventory
	LeaderNow func() time.Time // the leader's time
	Log       *slog.Logger
}

// Node is the daemon under which steps run. Its loop owns the jobs: all methods but Do and Work are
// called there.
type Node interface {
	// Do runs f in the loop, soon, unless ctx ends before.
	Do(ctx context.Context, f func())
	// Work runs f beside the loop, as soon as there is room, unless ctx ends before.
	Work(ctx context.Context, f func())
	// Shepherd is the connection to the shepherd as it is now.
	Shepherd() *shepherd.Client
	// Job is an attempt for a step of a user. The error is ErrNotYet if the attempt may still come to
	// run here, else it tells the user why it takes no steps.
	Job(attempt shepherd.Key, uid uint32) (*Job, error)
	// Script is where the script of a user's attempt runs, and its first process; nil if none runs here.
	Script(attempt shepherd.Key, uid uint32) (b Box, pid int)
	// HasGrace tells whether an attempt is being ended, and its processes were given time for that.
	HasGrace(attempt shepherd.Key) bool
	// TaskExited is told what a task has used, which is a part of what its attempt has.
	TaskExited(e *shepherd.Exit)
	// TasksEnded is told when tasks of an attempt have ended and nothing of them is left to do in the
	// job's box: an attempt that is being ended may have waited for the last.
	TasksEnded(ctx context.Context, attempt shepherd.Key)
}

// ErrNotYet says that a job has not come to its node yet, or is only just starting there.
var ErrNotYet = errors.New("the job does not run yet")

// Job is an attempt of a job that runs on this node, as its steps see it.
type Job struct {
	Launch  *pb.Launch
	Box     Box
	Env     []string       // variables that all processes of the job have on this node
	View    shepherd.View  // directories that they see in place of the node's
	Lease   shepherd.Lease // by which they run
	InGrace bool           // it had been preempted when the step came
}

// Box holds the processes of a job: a *cgroup.Slot, or a *procs.Box where there are no control groups.
type Box interface {
	// Join1 and Join2 are the groups of version 1 and 2 that a process is started in.
	Join1() []string
	Join2() string
	// OwnPIDs lists the processes that no step began.
	OwnPIDs() []int
	// MemoryKills is how many processes were killed for memory.
	MemoryKills() uint64
	// Share notes that processes may be started in the box, until end is called.
	Share() (end func())
}

// Runner runs the steps of a node's jobs. The node's loop calls its methods; those that other
// goroutines may call say so.
type Runner struct {
	cfg     Config
	node    Node
	tasks   map[shepherd.Key]*task
	epilogs map[shepherd.Key]chan uint32 // programs that run after a task; they get its status
	orphans map[shepherd.Key]*orphan     // tasks of the daemon before, whose srun has not come back
	awaited map[shepherd.Key][]func()    // steps that came before their job
	wires   bool                         // the shepherd knows shepherd.Spec.Wire

	// For all goroutines.
	shows     *shows       // steps that run, for sattach
	helped    atomic.Int64 // bytes that may be kept for all helpers (mpiHelper)
	inputRoom atomic.Int64 // what is left of inputBudget
}

// New makes what runs the steps of a node.
func New(cfg Config, node Node) *Runner {
	r := &Runner{cfg: cfg, node: node, tasks: map[shepherd.Key]*task{}, epilogs: map[shepherd.Key]chan uint32{},
		orphans: map[shepherd.Key]*orphan{}, awaited: map[shepherd.Key][]func(){}, shows: newShows()}
	r.helped.Store(helpedBytes)
	r.inputRoom.Store(inputBudget)
	return r
}

// Handler serves the steps to their srun until ctx, which is the daemon's, ends. The tasks go on: the
// shepherd holds their pipes, and their srun comes back to the next daemon. Any goroutine may call it.
func (r *Runner) Handler(ctx context.Context) pb.NodeServer { return &server{runner: r, ctx: ctx} }

// Joined takes what a shepherd says of itself when the daemon connects to it.
func (r *Runner) Joined(w *shepherd.Welcome) { r.wires = w.Wires }
