package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/internal/english"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm"
)

// FailureGroup is the tasks of an array that failed for one cause.
type FailureGroup struct {
	Cause     string
	Title     string
	Count     uint32
	Indexes   string         // as in --array
	Example   string         // the task with the lowest index, such as 12_3
	Nodes     []NodeFailures // those with the most failures
	MoreNodes uint32
}

// NodeFailures is the part of a FailureGroup that failed on one node.
type NodeFailures struct {
	Node    string
	Count   uint32
	Indexes string
}

// maxGroupNodes bounds FailureGroup.Nodes.
const maxGroupNodes = 10

// GroupFailures groups the failed tasks of an array by cause and node, the largest group first. tasks holds
// the latest record of each task. If mayQuote is set, the programs' own errors distinguish the groups and are their titles.
func GroupFailures(tasks []*job.Job, mayQuote bool) []FailureGroup {
	type cause struct{ name, kind string }
	titles := map[cause]string{}
	failures := map[cause]map[string][]int{} // indexes by node
	byIndex := func(a, b *job.Job) int { return cmp.Compare(a.Array.Task, b.Array.Task) }
	for _, j := range slices.SortedFunc(slices.Values(tasks), byIndex) {
		if !j.HasFailed() {
			continue
		}
		e := newEnding(j, &Reader{MayReadOutput: mayQuote})
		e.decide()
		c := cause{e.Cause, cmp.Or(e.kind, e.Title)}
		if failures[c] == nil {
			titles[c] = e.Title
			failures[c] = map[string][]int{}
		}
		node := j.Attempt.Result.FailedNode
		if node == "" && j.Alloc != nil && len(j.Alloc.Nodes) > 0 {
			node = j.Alloc.Nodes[0].Name
		}
		failures[c][node] = append(failures[c][node], j.Tasks().Slice()...)
	}
	var groups []FailureGroup
	for c, byNode := range failures {
		group := FailureGroup{Cause: c.name, Title: titles[c]}
		var all []int
		for node, indexes := range byNode {
			all = append(all, indexes...)
			if node != "" {
				group.Nodes = append(group.Nodes, NodeFailures{Node: node, Count: uint32(len(indexes)), Indexes: slurm.FormatTasks(taskset.Of(indexes...))})
			}
		}
		slices.SortFunc(group.Nodes, func(a, b NodeFailures) int {
			return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Node, b.Node))
		})
		if len(group.Nodes) > maxGroupNodes {
			group.MoreNodes = uint32(len(group.Nodes) - maxGroupNodes)
			group.Nodes = group.Nodes[:maxGroupNodes]
		}
		group.Count = uint32(len(all))
		group.Indexes = slurm.FormatTasks(taskset.Of(all...))
		group.Example = taskID(tasks[0], slices.Min(all))
		groups = append(groups, group)
	}
	slices.SortFunc(groups, func(a, b FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Title, b.Title), cmp.Compare(a.Cause, b.Cause))
	})
	return groups
}

// maxIndexesText bounds a list of indexes in a sentence.
const maxIndexesText = 2000

// EndedArray explains an array whose tasks have all ended. example explains one of them, which should be a
// task of the largest group of failures if there is any.
func EndedArray(tasks []*job.Job, example *Summary, mayQuote, isOwn bool) *Summary {
	id := tasks[0].Array.JobID
	var total, cancelled, failed int
	for _, j := range tasks {
		total += j.TaskCount()
		switch {
		case j.HasFailed():
			failed += j.TaskCount()
		case j.State == job.Cancelled:
			cancelled += j.TaskCount()
		}
	}
	s := *example
	s.IsExample = true
	s.Sentence = fmt.Sprintf("Array %d has ended: %d of %s failed", id, failed, english.Count(total, "task"))
	if failed+cancelled == 0 {
		s.Sentence = fmt.Sprintf("Array %d has ended: all %s completed", id, english.Count(total, "task"))
	}
	if cancelled > 0 {
		s.Sentence += fmt.Sprintf(", and %d %s canceled", cancelled, english.Choose(cancelled, "was", "were"))
	}
	s.Sentence += "."
	s.Evidence = DescribeFailures(tasks, mayQuote)
	if failed+cancelled > 0 {
		s.Evidence = append(append(s.Evidence, "For example: "+example.Sentence), example.Evidence...)
	}
	if failed > 0 && isOwn {
		s.NextSteps = append(slices.Clip(s.NextSteps), fmt.Sprintf("Run the failed tasks again with muster rerun %d --failed.", id))
	}
	return &s
}

// DescribeFailures returns a line for each of the largest groups of GroupFailures.
func DescribeFailures(tasks []*job.Job, mayQuote bool) []string {
	const maxGroups = 20
	var lines []string
	groups := GroupFailures(tasks, mayQuote)
	for i, group := range groups {
		if i == maxGroups {
			return append(lines, fmt.Sprintf("The array's page lists %s.", english.Count(len(groups)-i, "more error")))
		}
		lines = append(lines, describeGroup(&group))
	}
	return lines
}

func describeGroup(group *FailureGroup) string {
	text := fmt.Sprintf("%s: %s", group.Title, english.Count(group.Count, "task"))
	var nodes []string
	for _, n := range group.Nodes {
		nodes = append(nodes, fmt.Sprintf("%s (%d)", n.Node, n.Count))
	}
	if group.MoreNodes > 0 {
		nodes = append(nodes, english.Count(group.MoreNodes, "more node"))
	}
	if len(nodes) > 0 {
		text += " on " + english.List(nodes)
	}
	if len(group.Indexes) > maxIndexesText {
		return text + "; --array=" + group.Indexes[:strings.LastIndexByte(group.Indexes[:maxIndexesText], ',')+1] + "... (the array's page lists all)"
	}
	return text + "; --array=" + group.Indexes
}

// TypicalFailure returns the task with the lowest index in the largest group of failures, or nil.
func TypicalFailure(tasks []*job.Job, mayQuote bool) *job.Job {
	groups := GroupFailures(tasks, mayQuote)
	for _, j := range tasks {
		if len(groups) > 0 && j.HasFailed() && taskID(j, j.Tasks().Next(0)) == groups[0].Example {
			return j
		}
	}
	return nil
}

func taskID(j *job.Job, index int) string { return fmt.Sprintf("%d_%d", j.Array.JobID, index) }
