package why

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/internal/taskset"
	"muster/job"
)

// maxGroupNodes bounds api.FailureGroup.Nodes.
const maxGroupNodes = 10

// GroupFailures groups the failed tasks of an array by cause and node, the largest group first. tasks holds
// the latest record of each task.
func GroupFailures(tasks []*job.Job) []api.FailureGroup {
	type cause struct{ name, title string }
	failures := map[cause]map[string][]int{} // indexes by node
	for _, j := range tasks {
		if !j.HasFailed() {
			continue
		}
		var c cause
		c.name, c.title = CauseOf(j)
		if failures[c] == nil {
			failures[c] = map[string][]int{}
		}
		node := j.Result.FailedNode
		if node == "" && j.Alloc != nil && len(j.Alloc.Nodes) > 0 {
			node = j.Alloc.Nodes[0].Name
		}
		failures[c][node] = append(failures[c][node], j.Tasks().Slice()...)
	}
	var groups []api.FailureGroup
	for c, byNode := range failures {
		group := api.FailureGroup{Cause: c.name, Title: c.title}
		var all []int
		for node, indexes := range byNode {
			all = append(all, indexes...)
			if node != "" {
				group.Nodes = append(group.Nodes, api.NodeFailures{Node: node, Count: uint32(len(indexes)), Indexes: slurm.FormatTasks(taskset.Of(indexes...))})
			}
		}
		slices.SortFunc(group.Nodes, func(a, b api.NodeFailures) int {
			return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Node, b.Node))
		})
		if len(group.Nodes) > maxGroupNodes {
			group.MoreNodes = uint32(len(group.Nodes) - maxGroupNodes)
			group.Nodes = group.Nodes[:maxGroupNodes]
		}
		group.Count = uint32(len(all))
		group.Indexes = slurm.FormatTasks(taskset.Of(all...))
		group.Example = fmt.Sprintf("%d_%d", tasks[0].Array.JobID, slices.Min(all))
		groups = append(groups, group)
	}
	slices.SortFunc(groups, func(a, b api.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Title, b.Title), cmp.Compare(a.Cause, b.Cause))
	})
	return groups
}
