package command

import (
	"cmp"
	"hash/fnv"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/api/pb"
)

const (
	// maxStackBytes bounds the text of one stack, and maxInspectionBytes all different stacks of a node.
	maxStackBytes      = 32 << 10
	maxInspectionBytes = 192 << 10
)

// stackSet collects the stacks of one node, and keeps one of each kind.
type stackSet struct {
	nodeName *regexp.Regexp
	byKey    map[uint64]*pb.Stack
	stacks   []*pb.Stack
}

func newStackSet(node string) *stackSet {
	return &stackSet{nodeName: regexp.MustCompile(`\b` + regexp.QuoteMeta(node) + `\b`), byKey: map[uint64]*pb.Stack{}}
}

// add adds a stack of process p, which is nil if it is unknown.
func (s *stackSet) add(text string, p *processState) {
	text = strings.TrimRight(text, " \t\r\n")
	if text == "" {
		return
	}
	key := stackKey(s.nodeName.ReplaceAllString(text, ""))
	stack := s.byKey[key]
	if stack == nil {
		if len(text) > maxStackBytes {
			text = text[:maxStackBytes] + "\n[truncated]"
		}
		stack = &pb.Stack{Key: key, Text: []byte(text), IsOutsideTasks: true}
		s.byKey[key] = stack
		s.stacks = append(s.stacks, stack)
	}
	stack.Count++
	stack.IsSuspect = stack.IsSuspect || p != nil && p.isSuspect()
	stack.IsOutsideTasks = stack.IsOutsideTasks && p != nil && p.task == nil
	if p != nil && p.task != nil && !slices.Contains(stack.Ranks, p.task.Rank) {
		stack.Ranks = append(stack.Ranks, p.task.Rank)
	}
}

// processHeading matches the line with which py-spy and eu-stack begin a process.
var processHeading = regexp.MustCompile(`^(?:Process|PID) (\d+)`)

// addDump adds the output of a stack dump program for the processes of list. Each thread is a stack of its own, or
// every combination of the threads' positions would look rare.
func (s *stackSet) addDump(output string, list []processState) {
	var owner *processState
	var stack strings.Builder
	hasFrames := false
	for line := range strings.Lines(output) {
		heading := processHeading.FindStringSubmatch(line)
		if heading != nil || line == "\n" || hasFrames && !isFrame(line) {
			s.add(stack.String(), owner)
			stack.Reset()
		}
		if heading != nil {
			owner = nil
			if i := slices.IndexFunc(list, func(p processState) bool { return strconv.Itoa(p.PID) == heading[1] }); i >= 0 {
				owner = &list[i]
			}
		}
		hasFrames = isFrame(line)
		if line != "\n" {
			stack.WriteString(line)
		}
	}
	s.add(stack.String(), owner)
}

// isFrame reports whether a line, which is not "", continues a stack in the format of py-spy, gdb or the kernel.
func isFrame(line string) bool {
	return strings.ContainsAny(line[:1], " \t#") || strings.HasPrefix(line, "[<")
}

// sourceLine matches a line number, the only number that tells two places in a program apart.
const sourceLine = `((?:\.[a-z]+|>):\d+|line \d+)`

// These match what differs between processes at the same place. Frames keep the digits within names, such as conv2d.
var (
	frameNoise   = regexp.MustCompile(sourceLine + `|0x[0-9a-fA-F]+|\b\d+\b`)
	headingNoise = regexp.MustCompile(sourceLine + `|0x[0-9a-fA-F]+|\d+|\((?:active|idle)(?:\+gil)?\)|\s+`)
)

// stackKey returns the same value for stacks that differ only in IDs, ranks, addresses and times.
func stackKey(text string) uint64 {
	hash := fnv.New64a()
	for line := range strings.Lines(text) {
		noise := headingNoise
		if isFrame(line) {
			noise = frameNoise
		}
		hash.Write([]byte(noise.ReplaceAllString(line, "$1")))
	}
	return hash.Sum64()
}

// list returns the stacks of suspects and then the rarest, up to maxInspectionBytes.
func (s *stackSet) list() []*pb.Stack {
	order := func(stack *pb.Stack) uint32 {
		if stack.IsSuspect {
			return 0
		}
		return stack.Count
	}
	slices.SortStableFunc(s.stacks, func(a, b *pb.Stack) int { return cmp.Compare(order(a), order(b)) })
	size := 0
	for i, stack := range s.stacks {
		const maxFieldBytes = 32
		size += len(stack.Text) + 4*len(stack.Ranks) + maxFieldBytes
		if size > maxInspectionBytes {
			const remark = "[further stacks are omitted: the node has too many]"
			return append(s.stacks[:i:i], &pb.Stack{Key: stackKey(remark), Text: []byte(remark), Count: 1})
		}
	}
	return s.stacks
}
