// Package noded is a node's daemon: it says what the node has, starts what the
// controllers want to run there, ends what they don't, and reports every end
// until the leader has it.
package noded

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/gres/topo"
	"muster/internal/logbuf"
	"muster/internal/nss"
	"muster/noded/cgroup"
	"muster/noded/energy"
	"muster/noded/inventory"
	"muster/noded/journal"
	"muster/noded/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// Config is what a node daemon needs.
type Config struct {
	Name        string   // of the node, as in its certificate
	DataDir     string   // belongs to this daemon alone
	SpoolDir    string   // for the jobs' scripts; "" for one in memory, or below DataDir
	Controllers []string // host:port; the controllers name others when they answer
	// Dial connects to a controller.
	Dial func(addr string) (pb.ControllerClient, io.Closer, error)
	// Learned, if set, is told the addresses of the controllers.
	Learned func([]string)
	// Revoked, if set, is told which certificates no longer count, beside earlier ones.
	Revoked   func([]*pb.Revocation)
	Socket    string // the agent's socket, for jobs' MUSTER_SOCKET
	Declare   string // file that says what the node has, instead of the machine; "" to look
	HostName  string // for jobs, in a name space of their own when root; "" for the host's
	BootID    string // "" for the kernel's
	Shepherd  string // program; "" for muster-shepherd beside this program
	NVML      string // program; "" for muster-nvml beside this program
	Addresses []string
	Port      uint32
	Version   string // as scontrol show node has it; "" for that of the commands
	MaxPIDs   uint64 // processes of one job, 0: see defaultMaxPIDs
	// Steps accepts the connections of agents that bring steps; nil: none are served.
	Steps net.Listener
	// Reach connects to another node, for a step that is there, too, and returns what to call when
	// that is not needed any more; nil: no node is reached through this one.
	Reach func(name, addr string) (*grpc.ClientConn, func(), error)
	// RunsStep tells whether a process of this host runs a step, through its agent; nil: none does.
	RunsStep func(pid int) bool
	// Logins is where questions for the job of a login come from; nil: nobody asks.
	Logins Logins
	// Verify checks that a controller has signed a message.
	Verify func(message, signature, certificate []byte) error
	Log    *slog.Logger
	// Level, if set, is that of Log: a leader may change it (scontrol setdebug).
	Level *slog.LevelVar
	// Lines is where Log goes, for muster logs; nil: nobody remembers them.
	Lines *logbuf.Log
}

// Node is a running daemon. Its loop owns the attempts; all else sends it
// functions to run.
type Node struct {
	preparer
	hardware
	started time.Time
	journal *journal.Journal
	left    []journal.Record // that the daemon before left

	todo    chan func()   // for the loop
	workers chan struct{} // bounds the work under way beside the loop
	busy    sync.WaitGroup

	// Owned by the loop.
	attempts map[shepherd.Key]*attempt
	steps    *steps.Runner
	reports  map[uint64]*pb.Report // on disk, not acknowledged
	done     *recent               // attempts that ended lately: never started again
	client   *shepherd.Client
	instance string
	term     uint64
	index    uint64
	goes     settings // what the node goes by
	lease    leaseState
	scratch  scratchState
	rebooted int64             // when the last boot was asked for that this daemon began, the leader's time in ms
	samples  []*pb.StepUsage   // for the next heartbeat
	problems map[string]string // why the node must not get work, by the part that is at fault
	changed  bool              // the list of attempts, since the last heartbeat

	heartbeatNS atomic.Int64 // time between heartbeats
}

// hardware is what knows more of the machine than its kernel's files say at the start.
type hardware struct {
	nvidia *inventory.NVIDIA // nil: no GPUs of theirs, or nobody to ask
	meter  *energy.Meter     // nil: the machine does not count what it consumes
}

// leaseState is what the node knows of the lease by which jobs run.
type leaseState struct {
	renewed int64 // when the last heartbeat was sent that a leader answered, on the clock since boot
	known   bool  // the shepherd knows of leases
}

// scratchState is what the loop knows of the directories that jobs have for themselves.
type scratchState struct {
	views bool   // the shepherd can give jobs private directories
	base  string // where jobs to come have them; "": they have none
	// entering are logins whose process is on its way into a job's private directories
	entering map[int]func(*shepherd.Entered)
}

// settings are what the cluster's configuration says for nodes.
type settings struct {
	config   uint64 // serial of that configuration; 0: none yet
	killWait time.Duration
	sampling time.Duration
}

// maxWorkers is how many launches and ends are worked on beside the loop.
const maxWorkers = 16

// Run runs a node's daemon until ctx ends. The jobs live on.
func Run(ctx context.Context, cfg Config) error {
	n, err := open(cfg)
	if err != nil {
		return fmt.Errorf("node %s: %w", cfg.Name, err)
	}
	return n.run(ctx)
}

// run is Run of a node that is open; it closes it.
func (n *Node) run(ctx context.Context) error {
	defer n.names.Close()
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	var journalDone sync.WaitGroup
	writing, stopWriting := context.WithCancel(context.Background())
	n.journal.Trouble = func(err error) { n.journalTrouble(inner, err) }
	journalDone.Go(func() { n.journal.Run(writing) })
	err := n.serve(inner)
	cancel()
	n.drain()
	stopWriting()
	journalDone.Wait()
	n.records.Close()
	os.Remove(n.cfg.SpoolDir) // goes if no job is in it
	if n.tree != nil {
		n.pool.Close()
		n.tree.Close()
	}
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("node %s: %w", n.cfg.Name, err)
	}
	return nil
}

// open prepares everything that needs no other program.
func open(cfg Config) (*Node, error) {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Shepherd == "" {
		self, err := os.Executable()
		if err != nil {
			return nil, fmt.Errorf("where the shepherd program is: %w", err)
		}
		cfg.Shepherd = filepath.Join(filepath.Dir(self), "muster-shepherd")
	}
	if cfg.MaxPIDs == 0 {
		cfg.MaxPIDs = defaultMaxPIDs(os.DirFS("/proc/sys/kernel"))
	}
	n := &Node{
		preparer: preparer{cfg: cfg, log: cfg.Log, boot: cfg.BootID, blobs: newBlobs(), names: nss.New(), procs: &procs.Finder{Socket: cfg.Socket}},
		started:  time.Now(), todo: make(chan func(), 256), workers: make(chan struct{}, maxWorkers),
		attempts: map[shepherd.Key]*attempt{}, scratch: scratchState{entering: map[int]func(*shepherd.Entered){}}, reports: map[uint64]*pb.Report{}, done: newRecent(), problems: map[string]string{},
		goes: settings{killWait: 30 * time.Second, sampling: 30 * time.Second},
	}
	n.setBeat(5 * time.Second)
	var err error
	if n.boot == "" {
		if n.boot, err = inventory.BootID(); err != nil {
			return nil, err
		}
	}
	if cfg.Declare == "" {
		n.nvidia = inventory.FindNVIDIA("/proc", cfg.NVML, n.log)
	}
	found, err := inventory.Take(cfg.Declare, n.nvidia)
	if err != nil {
		return nil, err
	}
	n.found.Store(found)
	if found.Counters != "" {
		n.meter = energy.Find(os.DirFS(found.Counters))
	}
	if n.cfg.HostName == "" {
		n.cfg.HostName = n.inventory().HostName
	}
	// Users pass through it to their scripts.
	if err := errors.Join(os.MkdirAll(cfg.DataDir, 0o711), os.Chmod(cfg.DataDir, 0o711)); err != nil {
		return nil, err
	}
	if n.journal, err = journal.Open(cfg.DataDir); err != nil {
		return nil, err
	}
	if n.cfg.SpoolDir == "" {
		if n.cfg.SpoolDir, err = chooseSpool(cfg.DataDir, n.journal.ID); err != nil {
			n.journal.Close()
			return nil, err
		}
	}
	if n.records, n.left, err = journal.OpenLaunches(cfg.DataDir); err != nil {
		n.journal.Close()
		return nil, err
	}
	n.openTree()
	n.steps = newSteps(n)
	return n, nil
}

// openTree makes the control groups' directories and notes where they are, for
// the next daemon and for whoever ends all jobs of the node.
func (n *Node) openTree() {
	file := filepath.Join(n.cfg.DataDir, "cgroups")
	saved, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.log.Warn("saved control groups", "err", err)
	}
	name := "muster_" + n.cfg.Name + "_" + n.journal.ID[:8]
	n.tree, err = cgroup.Open(name, strings.Split(strings.TrimSpace(string(saved)), "\n"))
	if err != nil {
		n.tree = nil
		n.log.Warn("jobs run in process groups, their memory is looked at now and then", "err", err)
		return
	}
	n.pool = cgroup.NewPool(n.tree)
	if err := n.tree.DeviceRules(); err != nil && n.inventory().HasDeviceFiles() {
		n.log.Error("the devices of this node are not kept from jobs that were not given them", "err", err)
	}
	if err := os.WriteFile(file, []byte(strings.Join(n.tree.Bases(), "\n")+"\n"), 0o600); err != nil {
		n.log.Warn("saved control groups", "err", err)
	}
}

// serve finds the jobs of the daemon before, then runs the loop.
func (n *Node) serve(ctx context.Context) error {
	unsent, err := n.journal.Unsent()
	if err != nil {
		return err
	}
	for _, r := range unsent {
		n.reports[r.Number] = r
		if r.Released {
			n.done.add(keyOf(r.Attempt), "")
		}
	}
	welcome, err := n.findShepherd()
	if err != nil {
		return err
	}
	n.adopt(ctx, welcome)
	n.link = newLink(n)
	var loops sync.WaitGroup
	loops.Go(func() { n.listen(ctx, n.client) })
	loops.Go(func() { n.link.run(ctx) })
	loops.Go(func() { n.watchUse(ctx) })
	if n.nvidia != nil {
		loops.Go(func() { n.nvidia.Watch(ctx, func(e *topo.NVIDIAError) { n.gpuFailed(ctx, e) }) })
	}
	if n.cfg.Steps != nil {
		loops.Go(func() { n.serveSteps(ctx) })
	}
	defer loops.Wait()
	for {
		select {
		case f := <-n.todo:
			f()
		case l := <-n.cfg.Logins:
			n.takeLogin(ctx, l)
		case <-ctx.Done():
			n.client.Close()
			return nil
		}
	}
}

// drain lets work under way end after the loop: what it has to say is dropped,
// the next daemon finds it out again.
func (n *Node) drain() {
	gone := make(chan struct{})
	go func() {
		n.busy.Wait()
		close(gone)
	}()
	for {
		select {
		case <-n.todo:
		case <-gone:
			for _, a := range n.attempts {
				a.stopTimers()
			}
			return
		}
	}
}

// do runs f in the loop, soon.
func (n *Node) do(ctx context.Context, f func()) {
	select {
	case n.todo <- f:
	case <-ctx.Done():
	}
}

// work runs f beside the loop, as soon as there is room.
func (n *Node) work(ctx context.Context, f func()) {
	n.busy.Go(func() {
		select {
		case n.workers <- struct{}{}:
			defer func() { <-n.workers }()
			f()
		case <-ctx.Done():
		}
	})
}

// leaderNow is the leader's time.
func (p *preparer) leaderNow() time.Time { return time.Now().Add(time.Duration(p.aheadNS.Load())) }

// recent remembers a bounded number of attempts, and why they were not launched, if so.
type recent struct {
	in   map[shepherd.Key]string
	ring []shepherd.Key
	next int
}

const recentSize = 8192

func newRecent() *recent { return &recent{in: map[shepherd.Key]string{}} }

func (r *recent) add(k shepherd.Key, why string) {
	if r.has(k) {
		return
	}
	r.in[k] = why
	if len(r.ring) < recentSize {
		r.ring = append(r.ring, k)
		return
	}
	delete(r.in, r.ring[r.next])
	r.ring[r.next] = k
	r.next = (r.next + 1) % recentSize
}

func (r *recent) has(k shepherd.Key) bool {
	_, has := r.in[k]
	return has
}
