package control

import (
	"fmt"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
)

// scontrolReboot requests that nodes reboot once they have no jobs.
func scontrolReboot(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	request := &api.UpdateRequest{Action: "reboot"}
	add := func(name, value string) { request.Pairs = append(request.Pairs, api.Pair{Name: name, Value: value}) }
	fail := func(format string, args ...any) int {
		fmt.Fprintf(in.Stderr, format+"\n", args...)
		return 1
	}
	given := map[string]bool{}
	for _, w := range args {
		name, value, pair := strings.Cut(w, "=")
		name = strings.ToLower(name)
		duplicate := given[name]
		switch {
		case strings.EqualFold(w, "ASAP"), strings.EqualFold(w, "FORCE"):
			add(strings.ToUpper(w), "")
		case pair && name == "action":
			return fail("Action=%s is not supported: nodes always reboot with the program set as [programs] reboot in cluster.toml", value)
		case pair && name == "reason" && value == "":
			return fail("missing reason")
		case pair && name == "reason" && duplicate:
			return fail("multiple reasons specified")
		case pair && name == "reason":
			add("Reason", value)
		case pair && name == "nextstate" && value == "":
			return fail("missing state")
		case pair && name == "nextstate":
			state := strings.ToUpper(value)
			switch {
			case strings.HasPrefix("DOWN", state):
				add("NextState", "DOWN")
			case strings.HasPrefix("RESUME", state):
				add("NextState", "RESUME")
			default:
				return fail("Invalid state: %s\n Valid states: DOWN, RESUME", value)
			}
		case given["NodeName"]:
			return fail("Multiple node lists specified")
		default:
			add("NodeName", w)
			name = "NodeName"
		}
		given[name] = true
	}
	if !given["NodeName"] {
		return fail("Missing node list. Specify ALL|<NodeList>")
	}
	var reply api.ChangeReply
	if code := sendChange(in, updateMethod(slurm.UpdateNode), request, &reply); code != 0 {
		return code
	}
	if reply.Output != "" { // about nodes that keep their drain
		fmt.Fprintln(in.Stdout, reply.Output)
	}
	for _, f := range reply.Failures { // nodes that already have a reboot pending
		in.Errorf("%s", f.Text)
	}
	return 0
}

// scontrolCancelReboot withdraws reboot requests that have not been sent to the nodes yet.
func scontrolCancelReboot(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	return sendUpdate(in, o, "update", slurm.UpdateNode, []api.Pair{{Name: "NodeName", Value: args[0]}, {Name: "State", Value: "CANCEL_REBOOT"}})
}
