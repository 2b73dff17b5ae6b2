package nodecmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api/pb"
	"muster/internal/english"
	"muster/internal/hostlist"
)

const (
	// maxReportBytes bounds the stacks of a StackReport. Half of it is divided among the nodes, so that one that
	// responds late still has room, and the other half goes to whichever needs it first.
	maxReportBytes = 8 << 20
	// groupBytes is charged for each stackGroup besides its text.
	groupBytes = 256
	// maxPerNode bounds the stacks and the suspects that are taken from one node.
	maxPerNode       = 256
	maxNamedRanks    = 8
	maxHostlistBytes = 4 << 10
)

// StackReport compares the processes of a job's nodes.
type StackReport struct {
	// Suspects names the first processes that are stopped or in uninterruptible sleep, each after a semicolon.
	Suspects string

	mu          sync.Mutex // guards the rest while the nodes respond
	groups      map[uint64]*stackGroup
	gaps        map[string][]string // the nodes whose stacks are missing, by reason
	sharedBytes int                 // that are left
}

// stackGroup merges the equal stacks of all nodes.
type stackGroup struct {
	text           []byte
	textNode       string // where text is from
	nodes          []string
	count          uint64
	ranks          []uint32 // the lowest, and one more than are named
	isSuspect      bool
	isOutsideTasks bool
}

// CompareStacks inspects a job on all nodes at once. It merges each reply on arrival, so that it never holds them all.
func CompareStacks(ctx context.Context, sender Sender, request *pb.InspectionRequest, nodes []string, timeout time.Duration) *StackReport {
	r := &StackReport{groups: map[uint64]*stackGroup{}, gaps: map[string][]string{}, sharedBytes: maxReportBytes / 2}
	inspect := Inspect(request)
	merge := Command[[]*pb.SuspectProcess]{Message: inspect.Message}
	merge.decode = func(node string, result *pb.NodeCommandResult) ([]*pb.SuspectProcess, error) {
		inspection, err := inspect.decode(node, result)
		if err != nil {
			return nil, err
		}
		r.add(node, inspection.GetStacks(), maxReportBytes/2/len(nodes))
		suspects := inspection.GetSuspects()
		return slices.Clone(suspects[:min(len(suspects), maxPerNode)]), nil
	}
	replies := merge.AskAll(ctx, sender, nodes, timeout)
	for i, reply := range replies {
		if reply.Err != nil {
			r.AddMissing(strings.Replace(reply.Err.Error(), "node "+nodes[i], "the node", 1), nodes[i])
		}
	}
	r.Suspects = describeSuspects(nodes, replies)
	return r
}

// AddMissing records why the report has nothing from some nodes.
func (r *StackReport) AddMissing(reason string, nodes ...string) {
	if len(nodes) == 0 {
		return
	}
	reason = fmt.Sprintf("no process states: %.200s", reason)
	r.gaps[reason] = append(r.gaps[reason], nodes...)
}

// add merges the stacks of a node, for whose new ones ownBytes are reserved.
func (r *StackReport) add(node string, stacks []*pb.Stack, ownBytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	isIncomplete := len(stacks) > maxPerNode
	for _, s := range stacks[:min(len(stacks), maxPerNode)] {
		g := r.groups[s.Key]
		if g == nil {
			size := min(len(s.Text), ownBytes+r.sharedBytes-groupBytes)
			isIncomplete = isIncomplete || size < len(s.Text)
			if size <= 0 {
				continue
			}
			own := min(size+groupBytes, ownBytes)
			ownBytes -= own
			r.sharedBytes -= size + groupBytes - own
			g = &stackGroup{text: slices.Clone(s.Text[:size]), textNode: node, isOutsideTasks: true}
			r.groups[s.Key] = g
		}
		g.add(node, s)
	}
	if isIncomplete {
		const reason = "some stacks are cut or omitted: too many differ"
		r.gaps[reason] = append(r.gaps[reason], node)
	}
}

func (g *stackGroup) add(node string, s *pb.Stack) {
	g.nodes = append(g.nodes, node)
	g.count += uint64(s.Count)
	g.isSuspect = g.isSuspect || s.IsSuspect
	g.isOutsideTasks = g.isOutsideTasks && s.IsOutsideTasks
	for _, rank := range s.Ranks {
		if at, found := slices.BinarySearch(g.ranks, rank); !found && at <= maxNamedRanks {
			g.ranks = slices.Insert(g.ranks[:min(len(g.ranks), maxNamedRanks)], at, rank)
		}
	}
}

// class puts suspects first, and last the script and its commands, which are rare in every job.
func (g *stackGroup) class() int {
	switch {
	case g.isSuspect:
		return 0
	case g.isOutsideTasks:
		return 2
	}
	return 1
}

// heading returns a phrase such as "3 on n[1-2] (ranks 0, 1, 3), as on n2".
func (g *stackGroup) heading() string {
	text := fmt.Sprintf("%d on %s", g.count, listNodes(g.nodes))
	var ranks []string
	for _, rank := range g.ranks {
		ranks = append(ranks, fmt.Sprint(rank))
	}
	if len(ranks) > maxNamedRanks {
		ranks[maxNamedRanks] = "..."
	}
	if len(ranks) == 1 {
		text += " (rank " + ranks[0] + ")"
	} else if len(ranks) > 1 {
		text += " (ranks " + strings.Join(ranks, ", ") + ")"
	}
	if len(g.nodes) > 1 {
		text += ", as on " + g.textNode
	}
	return text
}

func listNodes(nodes []string) string {
	slices.SortFunc(nodes, hostlist.Compare)
	return english.Truncate(hostlist.Compress(nodes), maxHostlistBytes)
}

// Format returns summary, the nodes whose stacks are missing, and then each stack once with its nodes, the rarest first.
func (r *StackReport) Format(summary string) []byte {
	text := []byte(summary + "\n")
	for _, reason := range slices.Sorted(maps.Keys(r.gaps)) {
		text = fmt.Appendf(text, "\n=== %s ===\n[%s]\n", listNodes(r.gaps[reason]), reason)
	}
	groups := slices.SortedFunc(maps.Values(r.groups), func(a, b *stackGroup) int {
		return cmp.Or(cmp.Compare(a.class(), b.class()), cmp.Compare(len(a.nodes), len(b.nodes)), cmp.Compare(a.count, b.count), bytes.Compare(a.text, b.text))
	})
	for i, g := range groups {
		if len(text)+len(g.text) > maxReportBytes { // host lists may exceed groupBytes
			return fmt.Appendf(text, "\n[%d more stacks are omitted: the report is too large]\n", len(groups)-i)
		}
		text = fmt.Appendf(text, "\n=== %s ===\n%s\n", g.heading(), g.text)
	}
	return text
}
