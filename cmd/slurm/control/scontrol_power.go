package control

import (
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
)

// scontrolPower powers nodes up or down. args are up|down [asap|force] NODES [Reason=TEXT].
func scontrolPower(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	fail := func(format string, args ...any) int {
		in.Errorf(format, args...)
		return 1
	}
	direction := strings.ToUpper(args[0])
	if direction != "UP" && direction != "DOWN" {
		return fail("unexpected argument: '%s'", args[0])
	}
	state := "POWER_" + direction
	rest := args[1:]
	if mode := strings.ToUpper(rest[0]); mode == "ASAP" || mode == "FORCE" {
		state += "_" + mode
		rest = rest[1:]
	}
	if state == "POWER_UP_ASAP" {
		return fail("The '%s' argument is not valid for power up requests", args[1])
	}
	if len(rest) == 0 {
		return fail("Mandatory argument {ALL|<NodeList>|<NodeSet>} missing")
	}
	pairs := []api.Pair{{Name: "NodeName", Value: rest[0]}, {Name: "State", Value: state}}
	for _, word := range rest[1:] {
		name, value, _ := strings.Cut(word, "=")
		switch {
		case value == "":
			return fail("invalid argument: '%s'", word)
		case strings.EqualFold(name, "Action"):
			return fail("Action=%s is not supported: nodes always use the programs in [power] of cluster.toml", value)
		case !strings.EqualFold(name, "Reason"):
			return fail("unexpected argument:'%s'", word)
		case direction == "UP":
			return fail("Reason only allowed for scontrol power down operation")
		}
		pairs = append(pairs, api.Pair{Name: "Reason", Value: value})
	}
	return sendUpdate(in, o, "update", slurm.UpdateNode, pairs)
}

// exclusionField returns the full name of an abbreviated SuspendExc field, or "" for any other name.
func exclusionField(name string) string {
	for _, field := range []string{"SuspendExcNodes", "SuspendExcParts", "SuspendExcStates"} {
		if abbreviates(name, field, 11) {
			return field
		}
	}
	return ""
}

// updateExclusions changes the nodes that are excluded from power saving.
func updateExclusions(in *cli.Invocation, pairs []api.Pair) int {
	request := &api.UpdateRequest{Action: "exclude"}
	for _, p := range pairs {
		field := exclusionField(p.Name)
		if field == "" || p.Op == "!" {
			in.Errorf("Invalid input: %s  Request aborted", p.Name)
			return 1
		}
		p.Name = field
		request.Pairs = append(request.Pairs, p)
	}
	return sendChange(in, api.MethodUpdateNode, request, &api.ChangeReply{})
}
