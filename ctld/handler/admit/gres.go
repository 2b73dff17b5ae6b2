package admit

import (
	"fmt"
	"math"
	"math/bits"
	"slices"

	"muster/api"
	"muster/gres"
	"muster/job"
)

// checkGRESCounts rejects per-job, per-node, per-socket and per-task requests for one GRES that
// contradict each other. They describe the same devices, so placement satisfies only one of them.
// The commands catch most of these cases, but an update changes one count at a time.
func checkGRESCounts(req *job.Request) error {
	g := &req.GRES
	lists := []gres.Spec{g.PerJob, g.PerNode, g.PerSocket, g.PerTask}
	checked := map[string]bool{}
	for _, it := range slices.Concat(lists...) {
		if checked[it.Name] {
			continue
		}
		checked[it.Name] = true
		if !sameGRESTypes(lists, it.Name) {
			return api.Reject(api.ErrInvalid, api.CodeGRESType).WithHint("name the same types of " + it.Name + " in every option that requests it")
		}
		if conflict := gresCountConflict(req, it.Name); conflict != "" {
			return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint(conflict)
		}
	}
	return nil
}

// sameGRESTypes reports whether all lists that request the named GRES request the same types.
func sameGRESTypes(lists []gres.Spec, name string) bool {
	var first []string
	for _, list := range lists {
		var types []string
		for _, it := range list {
			if it.Name == name && it.Count > 0 {
				types = append(types, it.Type)
			}
		}
		slices.Sort(types)
		if first == nil {
			first = types
		} else if types != nil && !slices.Equal(types, first) {
			return false
		}
	}
	return true
}

// gresCountConflict describes why the counts of the named GRES cannot all be met, or returns "".
func gresCountConflict(req *job.Request, name string) string {
	g := &req.GRES
	size := &req.Size
	perJob := g.PerJob.Count(name)
	perNode := g.PerNode.Count(name)
	perTask := g.PerTask.Count(name)
	onSockets := product(g.PerSocket.Count(name), max(1, size.SocketsPerNode))
	eachNode := max(perNode, onSockets)
	minNodes := max(1, size.MinNodes)
	tasksPerGPU := name == gres.GPU && size.TasksPerGPU > 0
	switch {
	case perNode > 0 && onSockets > perNode:
		return fmt.Sprintf("the sockets of a node need %d %s, but the job requests %d per node", onSockets, name, perNode)
	case eachNode > 0 && perTask > eachNode:
		return fmt.Sprintf("a task needs %d %s, but the job requests %d per node", perTask, name, eachNode)
	case perJob == 0:
	case product(eachNode, minNodes) > perJob:
		return fmt.Sprintf("%d nodes need %d %s each, but the job requests %d in total", minNodes, eachNode, name, perJob)
	case perNode > 0 && size.MaxNodes > 0 && product(perNode, size.MaxNodes) < perJob:
		return fmt.Sprintf("%d nodes with %d %s each have fewer than the %d that the job requests", size.MaxNodes, perNode, name, perJob)
	case perNode > 0 && size.Tasks > 0 && product(perNode, size.Tasks) < perJob:
		return fmt.Sprintf("%d %s with %d per node need more nodes than the job has tasks", perJob, name, perNode)
	case perTask > perJob:
		return fmt.Sprintf("a task needs %d %s, but the job requests %d in total", perTask, name, perJob)
	case tasksPerGPU && uint64(size.Tasks) > product(perJob, size.TasksPerGPU):
		return fmt.Sprintf("%d tasks do not fit on %d GPUs with --ntasks-per-gpu=%d", size.Tasks, perJob, size.TasksPerGPU)
	}
	return ""
}

// product returns a*b, or the largest uint64 if that overflows.
func product[T uint16 | uint32](a uint64, b T) uint64 {
	high, low := bits.Mul64(a, uint64(b))
	if high != 0 {
		return math.MaxUint64
	}
	return low
}
