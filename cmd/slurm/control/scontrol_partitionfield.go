package control

import (
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
)

// partitionFieldBits returns the size in bits of a numeric field of "scontrol update
// PartitionName=" and whether it accepts UNLIMITED. bits is 0 if the field is not numeric.
func partitionFieldBits(field string) (bits int, unlimited bool) {
	switch field {
	case "Priority", "PriorityJobFactor", "PriorityTier":
		return 16, false
	case "GraceTime":
		return 32, false
	case "MaxCPUsPerNode", "MaxCPUsPerSocket":
		return 32, true
	case "DefMemPerCPU", "DefMemPerNode", "MaxMemPerCPU", "MaxMemPerNode":
		return 64, true
	}
	return 0, false
}

// partitionFieldChoices returns the keywords that a field accepts, in the order in which
// abbreviations are matched, and how Slurm's error message lists them. It returns nil for a field
// that does not take a keyword.
func partitionFieldChoices(field string) (choices []string, choicesText string) {
	switch field {
	case "Default", "DisableRootJobs", "Hidden", "LLN", "RootOnly", "ExclusiveUser", "ReqResv", "PowerDownOnIdle":
		return yesOrNo, "YES and NO"
	case "State":
		return []string{"INACTIVE", "DOWN", "UP", "DRAIN"}, "UP, DOWN, DRAIN and INACTIVE"
	case "OverSubscribe":
		return []string{"NO", "EXCLUSIVE", "YES", "FORCE"}, "NO, EXCLUSIVE, YES:#, and FORCE:#"
	case "Exclusive":
		return []string{"NO", "NODE", "NONE", "USER", "TOPO"}, "NO, NODE, USER, TOPO"
	}
	return nil, ""
}

var yesOrNo = []string{"NO", "YES"}

// checkPartitionField validates the value of a partition field on the client, as Slurm's scontrol
// does, and expands abbreviated keywords. It prints an error and returns false if the value is
// invalid. typed is the field name as the user typed it.
func checkPartitionField(in *cli.Invocation, p *api.Pair, typed string) bool {
	unlimited := strings.EqualFold(p.Value, "UNLIMITED") || strings.EqualFold(p.Value, "INFINITE")
	if bits, allowsUnlimited := partitionFieldBits(p.Name); bits != 0 {
		if _, err := strconv.ParseUint(p.Value, 10, bits); err != nil && !(allowsUnlimited && unlimited) {
			in.Errorf("Invalid %s value: %s", p.Name, p.Value)
			return false
		}
		return true
	}
	if choices, choicesText := partitionFieldChoices(p.Name); choices != nil {
		word, ok := expandKeyword(choices, p.Value)
		if !ok {
			in.Errorf("Invalid input: %s=%s", typed, p.Value)
			in.Errorf("Acceptable %s values are %s", p.Name, choicesText)
		}
		p.Value = word
		return ok
	}
	switch p.Name {
	case "MaxTime", "DefaultTime":
		if _, err := slurm.ParseTimeLimit(p.Value); err != nil {
			in.Errorf("Invalid input %s=%s", typed, p.Value)
			return false
		}
	case "MaxNodes":
		if _, err := strconv.ParseUint(p.Value, 10, 31); err != nil && !unlimited {
			in.Errorf("Invalid numeric value \"%s\" for MaxNodes.", p.Value)
			return false
		}
	case "MinNodes":
		if _, err := slurm.ParseNodeCount(p.Value); err != nil {
			in.Errorf("\"%s\" is not a valid node count", p.Value)
			return false
		}
	case "PreemptMode":
		switch strings.ToUpper(p.Value) {
		case "OFF", "CANCEL", "REQUEUE", "SUSPEND", "WITHIN":
		default:
			in.Errorf("Invalid input: %s=%s", typed, p.Value)
			return false
		}
	}
	return true
}

// expandKeyword replaces the part of value before any colon with the first keyword that it
// abbreviates. It returns value and false if none matches.
func expandKeyword(choices []string, value string) (string, bool) {
	head, rest, hasCount := strings.Cut(strings.ToUpper(value), ":")
	for _, w := range choices {
		if head != "" && strings.HasPrefix(w, head) {
			if hasCount {
				w += ":" + rest
			}
			return w, true
		}
	}
	return value, false
}
