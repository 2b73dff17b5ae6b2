package steps

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/job"
)

// A quota divides a resource of the node among users and their jobs. A user may hold three quarters
// of what the other users leave, and a job three quarters of what the user's other jobs leave of
// that, so that nobody can take all of it. It is safe for concurrent use.
type quota struct {
	unit     string // names the resource in errors
	capacity int64

	mu     sync.Mutex
	total  int64
	byUser map[uint32]int64
	byJob  map[job.ID]int64
}

func newQuota(unit string, capacity int64) *quota {
	return &quota{unit: unit, capacity: capacity, byUser: map[uint32]int64{}, byJob: map[job.ID]int64{}}
}

// acquire takes n units for the user and job of g, or returns an error that names the limit.
func (q *quota) acquire(g *api.Grant, n int64) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	otherUsers := q.total - q.byUser[g.UID]
	otherJobs := q.byUser[g.UID] - q.byJob[g.Job]
	userLimit := (q.capacity - otherUsers) * 3 / 4
	jobLimit := max(0, userLimit-otherJobs) * 3 / 4
	if q.byJob[g.Job]+n > jobLimit {
		return fmt.Errorf("job %d would exceed its limit on this node of %d %s; run fewer or smaller steps at once", g.Job, jobLimit, q.unit)
	}
	q.addLocked(g, n)
	return nil
}

// release returns n units that were acquired for g.
func (q *quota) release(g *api.Grant, n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addLocked(g, -n)
}

func (q *quota) addLocked(g *api.Grant, n int64) {
	q.total += n
	q.byUser[g.UID] += n
	q.byJob[g.Job] += n
	if q.byUser[g.UID] == 0 {
		delete(q.byUser, g.UID)
	}
	if q.byJob[g.Job] == 0 {
		delete(q.byJob, g.Job)
	}
}

const (
	// memoryCapacity is the memory, in bytes, that noded and the shepherd may use for the
	// environments, arguments and attached viewers of all steps.
	memoryCapacity = 512 << 20
	// copies is how many times launch data is charged: it is held encoded and decoded, or by noded
	// and the shepherd.
	copies = 2
	// viewerBytes is the output that one sattach client can hold.
	viewerBytes = 32 << 20
	// maxExecBytes bounds the environment and arguments of a step, and the data specific to one
	// task. execve(2) never accepts more.
	maxExecBytes = 6 << 20
)

// taskCapacity returns how many tasks all steps on the node may have. It follows from the limit on
// open files, of which a task takes up to eight in noded and seven in the shepherd.
func taskCapacity() int64 {
	const (
		filesPerTask = 10
		minTasks     = 1024
		maxTasks     = 16384
	)
	var limit unix.Rlimit
	unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // cannot fail
	return int64(min(max(limit.Cur/filesPerTask, minTasks), maxTasks))
}

// reserve charges the step's job for its tasks and for the data that they share.
func (st *step) reserve() error {
	tasks := int64(len(st.nodeGrant.Tasks))
	if err := st.runner.taskQuota.acquire(st.grant, tasks); err != nil {
		return err
	}
	st.reservedTasks = tasks
	return st.reserveMemory(st.startBytes)
}

// reserveMemory charges the step's job for launch data of the given size.
func (st *step) reserveMemory(size int) error {
	n := copies * int64(size)
	if err := st.runner.memoryQuota.acquire(st.grant, n); err != nil {
		return err
	}
	st.reservedBytes += n
	return nil
}

// unreserve returns everything that the step has reserved.
func (st *step) unreserve() {
	st.runner.taskQuota.release(st.grant, st.reservedTasks)
	st.runner.memoryQuota.release(st.grant, st.reservedBytes)
}
