package slurm

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/bitset"
)

// MaxNodes is the largest accepted node count.
const MaxNodes = 1 << 20

// maxNodeSizes is Slurm's exclusive upper bound for the counts in a list such as 1-7:2.
const maxNodeSizes = 0x1ffff

// NodeCount is a parsed --nodes value.
type NodeCount struct {
	Min, Max uint32
	Sizes    []uint32 // allowed counts, ascending; nil allows any from Min to Max
}

// ParseNodeCount parses --nodes: N, MIN-MAX, or a list of sizes such as 2,4 or 1-7:2 (sbatch(1)).
// The error text is Slurm's.
func ParseNodeCount(text string) (NodeCount, error) {
	text = strings.TrimRight(strings.ReplaceAll(text, " ", ""), ",")
	if strings.Contains(text, ",") || strings.Contains(text, ":") && strings.Contains(text, "-") {
		return parseNodeSizes(text)
	}
	loText, hiText, isRange := strings.Cut(text, "-")
	if loText == "" && hiText != "" { // "-4" means up to four
		loText = "1"
	}
	lo, ok := parseCount(loText)
	if !ok {
		if !isRange || loText == "" {
			loText = text
		}
		return NodeCount{}, fmt.Errorf("\"%s\" is not a valid node count", loText)
	}
	hi := lo
	if isRange {
		if hiText == "" {
			return NodeCount{}, fmt.Errorf("Maximum node count -1 is less than minimum node count %d", lo) //lint:ignore ST1005 Slurm's text
		}
		hi, ok = parseCount(hiText)
		if !ok {
			return NodeCount{}, fmt.Errorf("\"%s\" is not a valid node count", hiText)
		}
	}
	if hi != 0 && hi < lo {
		return NodeCount{}, fmt.Errorf("Maximum node count %d is less than minimum node count %d", hi, lo) //lint:ignore ST1005 Slurm's text
	}
	return NodeCount{Min: lo, Max: hi}, nil
}

// parseNodeSizes parses a list of allowed node counts.
func parseNodeSizes(text string) (NodeCount, error) {
	set := new(bitset.Set)
	for part := range strings.SplitSeq(text, ",") {
		errInvalid := fmt.Errorf("\"%s\" is not a valid node count", part)
		span, stepText, _ := strings.Cut(part, ":")
		loText, hiText, isRange := strings.Cut(span, "-")
		lo, ok := ParseDigits(loText)
		hi := lo
		step := int64(1)
		if ok && isRange {
			hi, ok = ParseDigits(hiText)
		}
		if ok && stepText != "" {
			step, ok = ParseDigits(stepText)
		}
		inRange := 1 <= lo && lo <= hi && hi < maxNodeSizes
		if !ok || step < 1 || !inRange {
			return NodeCount{}, errInvalid
		}
		for n := lo; n <= hi; n += step {
			set.Add(int(n))
		}
	}
	c := NodeCount{Min: uint32(set.Next(0)), Max: uint32(set.Max())}
	for n := range set.All {
		c.Sizes = append(c.Sizes, uint32(n))
	}
	slices.Sort(c.Sizes)
	return c, nil
}

// parseCount parses a count of at most MaxNodes with an optional suffix k (1024) or m (1024^2).
func parseCount(text string) (uint32, bool) {
	factor := int64(1)
	if n := len(text); n > 1 {
		switch text[n-1] {
		case 'k', 'K':
			factor = 1024
			text = text[:n-1]
		case 'm', 'M':
			factor = 1 << 20
			text = text[:n-1]
		}
	}
	n, ok := ParseDigits(text)
	if !ok || n*factor > MaxNodes {
		return 0, false
	}
	return uint32(n * factor), true
}
