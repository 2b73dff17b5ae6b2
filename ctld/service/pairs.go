package service

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/internal/hostlist"
	"muster/job"
	"muster/state"
)

// TextUpdate is what scontrol prints before the reason of a refusal.
const TextUpdate = "slurm_update error: "

// DescribeUpdate is the request in words, for the record.
func DescribeUpdate(req *api.UpdateRequest) string {
	return new(Words).Add("scontrol", req.Action).Pairs(req.Pairs).String()
}

// BadValue is Slurm's answer to a value that a field does not take.
func BadValue(p api.Pair) error { return api.Invalid("Invalid " + p.Name + " value: " + p.Value) }

// SplitTargetPair takes the pair that names the target out of the pairs.
func SplitTargetPair(pairs []api.Pair, name string) (targets []string, rest []api.Pair) {
	for _, p := range pairs {
		if p.Name == name {
			targets = append(targets, slurm.SplitOutside(strings.Trim(p.Value, ","), ',')...)
		} else {
			rest = append(rest, p)
		}
	}
	return targets, rest
}

// ExpandNodes lists the nodes of an expression, ALL for all; each must exist.
func ExpandNodes(snap *state.Snapshot, list string) ([]string, error) {
	var out []string
	if strings.EqualFold(list, "ALL") {
		for n := range snap.Nodes() {
			out = append(out, n.Name)
		}
		return out, nil
	}
	names, err := hostlist.Expand(list)
	if err != nil {
		return nil, &api.Error{Kind: api.ErrInvalid, Text: TextUpdate + slurm.TextNodeName, Hint: err.Error()}
	}
	for _, n := range names {
		if snap.NodeNamed(n) == nil {
			return nil, &api.Error{Kind: api.ErrNotFound, Text: TextUpdate + slurm.TextNodeName, Hint: fmt.Sprintf("there is no node %q", n)}
		}
	}
	return names, nil
}

// ChangeList replaces a list, or adds to it or takes away from it.
func ChangeList(list *[]string, f api.Pair) error {
	words := strings.FieldsFunc(f.Value, func(r rune) bool { return r == ',' })
	if len(words) > 1000 {
		return api.Invalid("More than 1000 names in " + f.Name)
	}
	switch f.Op {
	case "":
		*list = words
	case "+":
		for _, w := range words {
			if !slices.Contains(*list, w) {
				*list = append(slices.Clone(*list), w)
			}
		}
	default:
		*list = slices.DeleteFunc(slices.Clone(*list), func(x string) bool { return slices.Contains(words, x) })
	}
	return nil
}

// ParseTimePair reads a time that the client has resolved: seconds since the epoch, 0
// for none.
func ParseTimePair(p api.Pair) (job.Time, error) {
	n, err := strconv.ParseInt(p.Value, 10, 64)
	if err != nil || n < 0 || n > 1<<40 {
		return 0, BadValue(p)
	}
	return job.Time(n * 1000), nil
}
