package schedbench

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/preempt"
	"muster/state"
)

// World is a state machine populated with a busy cluster and a long queue. It is not safe for
// concurrent use.
type World struct {
	size    Size
	machine *state.Machine
	now     job.Time
	index   uint64       // index of the last applied log entry
	nodeIDs []job.NodeID // in configuration order
	running []job.ID
	shapes  []job.Request
	rng     *rand.Rand
}

// New builds a World of the given size. It returns an error if the state machine rejects a
// command.
func New(s Size) (w *World, err error) {
	defer func() {
		switch stop := recover().(type) {
		case nil:
		case applyError:
			w = nil
			err = stop.error
		default:
			panic(stop)
		}
	}()
	w = &World{size: s, machine: state.New(), now: startTime, rng: rand.New(rand.NewPCG(1, 2))}
	conf := newCluster(s)
	conf.Limits.MaxJobs = 0 // a benchmark adds records in every iteration
	w.mustApply(&state.Configure{Cluster: conf})
	w.mustApply(&state.UpdateRegistry{BaseSerial: w.machine.Snapshot().Registry().Serial, Changes: registryChanges(s)})
	for i := range conf.Nodes {
		n := &conf.Nodes[i]
		w.mustApply(&state.NodeRegister{Name: n.Name, BootID: "boot", Journal: n.Name, Found: n.Declared, GRES: partition.Node{GRES: n.GRES}})
		w.nodeIDs = append(w.nodeIDs, w.machine.Snapshot().NodeByName(n.Name).ID)
	}
	w.createReservations(w.rng, s.Reservations)
	for i := range conf.Nodes {
		w.fillNode(&conf.Nodes[i], w.nodeIDs[i])
	}
	for range s.Shapes {
		w.shapes = append(w.shapes, randomRequest(w.rng, &w.size))
	}
	w.Submit(s.Pending)
	w.freeIdleCores(&conf)
	return w, nil
}

// freeIdleCores finishes random running jobs until Size.IdlePercent of all cores are free.
func (w *World) freeIdleCores(conf *settings.Cluster) {
	total, allocated := 0, 0
	for i := range conf.Nodes {
		total += int(conf.Nodes[i].Declared.CPUs)
	}
	for _, id := range w.running {
		allocated += int(w.Snapshot().Job(id).Alloc.CPUs)
	}
	var ids []job.ID
	for allocated*100 > total*(100-w.size.IdlePercent) {
		id := w.popRandomRunning()
		allocated -= int(w.Snapshot().Job(id).Alloc.CPUs)
		ids = append(ids, id)
	}
	w.finish(ids)
}

// popRandomRunning removes a random job from w.running and returns its ID.
func (w *World) popRandomRunning() job.ID {
	i := w.rng.IntN(len(w.running))
	last := len(w.running) - 1
	id := w.running[i]
	w.running[i], w.running = w.running[last], w.running[:last]
	return id
}

// applyError is the panic value that mustApply raises for a rejected command.
type applyError struct{ error }

// Snapshot returns the current state.
func (w *World) Snapshot() *state.Snapshot { return w.machine.Snapshot() }

// Now returns the simulated time.
func (w *World) Now() job.Time { return w.now }

// mustApply applies commands as one log entry. It panics with an applyError if any is rejected.
func (w *World) mustApply(list ...state.Command) []state.Result {
	e := &state.Entry{Now: w.now}
	for _, c := range list {
		e.Commands = append(e.Commands, state.NewEnvelope(c, state.Actor{User: "root"}, state.RequestID{}))
	}
	w.index++
	res, err := w.machine.Apply(w.index, e)
	if err != nil {
		panic(applyError{err})
	}
	for i := range res {
		if res[i].Code != state.OK {
			panic(applyError{fmt.Errorf("%T: %s", list[i], res[i].Text)})
		}
	}
	return res
}

// fillNode starts jobs on a node until at least Size.FillPercent of its cores are allocated.
func (w *World) fillNode(n *partition.Node, id job.NodeID) {
	cores := int(n.Declared.CPUs)
	gpus := len(n.GRES.Devices)
	free := cores
	for gpu := 0; free*100 > cores*(100-w.size.FillPercent) && free > 0; {
		take := min(free, 4+w.rng.IntN(max(1, cores/2)))
		if free-take < cores/16 && w.rng.IntN(3) > 0 {
			take = free
		}
		share := job.Share{Node: id, Name: n.Name, CPUs: uint32(take), Cores: bitset.Range(cores-free, cores-free+take), Tasks: uint32(take),
			MemoryMB: n.Declared.MemoryMB * uint64(take) / uint64(cores)}
		spec := gres.Spec(nil)
		if gpu < gpus {
			k := min(gpus-gpu, max(1, gpus*take/cores))
			spec = gres.Spec{{Name: "gpu", Type: n.GRES.Devices[0].Type, Count: uint64(k)}}
			share.GRES = []job.GRESShare{{Name: "gpu", Type: n.GRES.Devices[0].Type, Count: uint64(k), Index: bitset.Range(gpu, gpu+k)}}
			gpu += k
		}
		free -= take
		w.runJob(share, spec)
	}
}

// runJob submits and starts a single-node job with a time limit between 1 minute and 2 days.
func (w *World) runJob(share job.Share, spec gres.Spec) {
	r := job.Request{Name: "r", Partitions: []string{"all"}, GRES: job.GRESRequest{PerNode: spec}}
	r.Size.Tasks = share.Tasks
	r.Timing.Limit = job.Minutes(1 + w.rng.IntN(2880))
	user := w.rng.IntN(numUsers/2)*2 + 1 // odd users belong to accounts without limits
	qos := "plain"
	if w.size.Preempt && w.rng.IntN(5) == 0 {
		qos = "spare"
	}
	n := newJob(w.rng, r, user, qos)
	id := w.mustApply(&state.Submit{Jobs: []state.NewJob{n}})[0].Jobs[0]
	w.mustApply(&state.Start{Job: id, Task: job.NoTask, Limit: r.Timing.Limit,
		Alloc: job.Allocation{Partition: "all", Nodes: []job.Share{share}, CPUs: share.CPUs, MemoryMB: share.MemoryMB, BatchNode: share.Node}})
	w.running = append(w.running, id)
}

func newJob(rng *rand.Rand, r job.Request, user int, qos string) state.NewJob {
	return state.NewJob{
		Owner:   job.Owner{UID: uint32(1000 + user), GID: 100, User: fmt.Sprintf("u%03d", user), Group: "users"},
		Request: r, Account: fmt.Sprintf("acct%02d", user%numAccounts), QOS: qos, Priority: 1 + rng.Uint32N(1_000_000),
	}
}

// randomJob returns a job with one of the requests, for a random user and QOS.
func randomJob(rng *rand.Rand, shapes []job.Request) state.NewJob {
	return newJob(rng, shapes[rng.IntN(len(shapes))], rng.IntN(numUsers), []string{"low", "plain", "capped", "high"}[rng.IntN(4)])
}

// Submit queues n jobs, 1,000 per log entry. One in forty has a dependency and one in forty is an
// array.
func (w *World) Submit(n int) {
	var list []state.Command
	for i := range n {
		j := randomJob(w.rng, w.shapes)
		switch w.rng.IntN(40) {
		case 0:
			if len(w.running) == 0 {
				break
			}
			on := w.running[w.rng.IntN(len(w.running))]
			j.Deps = []job.Dependency{{Kind: job.DependAfterOK, On: on, Task: job.NoTask}}
		case 1:
			j.Tasks = taskset.Range(0, 10)
			j.Throttle = uint32(w.rng.IntN(5))
		}
		list = append(list, &state.Submit{Jobs: []state.NewJob{j}})
		if len(list) == 1000 || i == n-1 {
			w.mustApply(list...)
			list = list[:0]
		}
	}
}

// FinishJobs advances the clock by a second and finishes up to n random running jobs.
func (w *World) FinishJobs(n int) {
	w.now += 1000
	var ids []job.ID
	for range min(n, len(w.running)) {
		ids = append(ids, w.popRandomRunning())
	}
	w.finish(ids)
}

// Preempt applies a plan's preemptions and finishes the victims.
func (w *World) Preempt(list []preempt.Preemption) {
	gone := map[job.ID]bool{}
	var ids []job.ID
	for _, c := range feed.Commands(&sched.Plan{Preempt: list}, w.Snapshot()) {
		w.mustApply(c)
	}
	for _, v := range list {
		gone[v.Victim] = true
		ids = append(ids, v.Victim)
	}
	w.running = slices.DeleteFunc(w.running, func(id job.ID) bool { return gone[id] })
	w.finish(ids)
}

// finish reports the given running jobs as ended and their resources as released.
func (w *World) finish(ids []job.ID) {
	var list []state.Command
	for _, id := range ids {
		j := w.Snapshot().Job(id)
		for k := range j.Alloc.Nodes {
			s := &j.Alloc.Nodes[k]
			rep := state.AttemptReport{Job: id, Attempt: j.Attempt.Number, Node: s.Name, BootID: "boot", At: w.now}
			ended, released := rep, rep
			ended.Ended = s.Node == j.Alloc.BatchNode
			released.Released = true
			list = append(list, &ended, &released)
		}
	}
	w.mustApply(list...)
}

// Start commits one job start from a plan, and returns an error if the state machine rejects it.
// Heterogeneous jobs are not supported; a World has none.
func (w *World) Start(id job.ID, task uint32, a job.Allocation, limit job.Minutes) error {
	e := &state.Entry{Now: w.now, Commands: []state.Envelope{
		state.NewEnvelope(&state.Start{Job: id, Task: task, Alloc: a, Limit: limit}, state.Actor{User: "root"}, state.RequestID{})}}
	w.index++
	res, err := w.machine.Apply(w.index, e)
	if err != nil {
		return err
	}
	if res[0].Code != state.OK {
		return fmt.Errorf("job %d: %s", id, res[0].Text)
	}
	w.running = append(w.running, res[0].Jobs...)
	return nil
}
