package control

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
)

// findUpdateEntity returns the kind of object that an update changes, taken from the first field
// that identifies one. It returns 0 if there is none.
func findUpdateEntity(pairs []api.Pair) slurm.Entity {
	for _, p := range pairs {
		switch {
		case abbreviates(p.Name, "NodeName", 2):
			return slurm.UpdateNode
		case abbreviates(p.Name, "PartitionName", 2):
			return slurm.UpdatePartition
		case abbreviates(p.Name, "JobId", 1), abbreviates(p.Name, "JobName", 4):
			return slurm.UpdateJob
		case abbreviates(p.Name, "ReservationName", 3):
			return slurm.UpdateReservation
		}
	}
	return 0
}

// updateMethod returns the RPC method that changes objects of kind e.
func updateMethod(e slurm.Entity) api.UpdateMethod {
	switch e {
	case slurm.UpdateNode:
		return api.MethodUpdateNode
	case slurm.UpdatePartition:
		return api.MethodUpdatePartition
	case slurm.UpdateReservation:
		return api.MethodUpdateReservation
	}
	return api.MethodUpdateJob
}

// splitPair parses Name=value, Name+=value or Name-=value. A word without "=" gets the Op "!".
func splitPair(word string) api.Pair {
	name, value, ok := strings.Cut(word, "=")
	p := api.Pair{Name: name, Value: value}
	if !ok {
		p.Op = "!"
		return p
	}
	if n := len(name); n > 0 && (name[n-1] == '+' || name[n-1] == '-') {
		p.Name = name[:n-1]
		p.Op = name[n-1:]
	}
	return p
}

// joinSeparateValues combines a word without "=" and the following word into a field and its
// value, as Slurm's scontrol does for jobs: "update job 12 name x". ResetAccrueTime and Nice need
// no value.
func joinSeparateValues(pairs []api.Pair) []api.Pair {
	var out []api.Pair
	for i := 0; i < len(pairs); i++ {
		p := pairs[i]
		name, _, _ := slurm.FindUpdateField(slurm.UpdateJob, p.Name)
		switch {
		case p.Op != "!" || name == "ResetAccrueTime":
		case name == "Nice":
			p.Op = ""
		case i+1 < len(pairs):
			i++
			p.Op = ""
			p.Value = pairs[i].Name
			if pairs[i].Op != "!" {
				p.Value += pairs[i].Op + "=" + pairs[i].Value
			}
		}
		out = append(out, p)
	}
	return out
}

// scontrolUpdate changes a job, node, partition or reservation.
func scontrolUpdate(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	pairs := splitPairs(args)
	entity := findUpdateEntity(joinSeparateValues(pairs))
	if entity == 0 {
		if code, done := updateOther(in, o, pairs); done {
			return code
		}
	}
	if entity == slurm.UpdateJob {
		pairs = joinSeparateValues(pairs)
	}
	// A bare entity name, such as "node", may precede the fields.
	if entity == 0 && pairs[0].Op == "!" {
		entity = parseEntityName(pairs[0].Name)
		if entity != 0 {
			pairs = pairs[1:]
		}
	}
	if entity == 0 {
		fmt.Fprintln(in.Stderr, "No valid entity in update command")
		fmt.Fprintln(in.Stderr, "Input line must include \"NodeName\", \"PartitionName\", \"Reservation\", \"JobId\", or \"SlurmctldDebug\"")
		return 1
	}
	return sendUpdate(in, o, "update", entity, pairs)
}

// updateOther handles updates of the log level, of steps and of the power-saving exclusions. done
// is false if pairs contain none of these.
func updateOther(in *cli.Invocation, o *ScontrolOptions, pairs []api.Pair) (code int, done bool) {
	for _, p := range pairs {
		switch {
		case abbreviates(p.Name, "SlurmctldDebug", 2):
			return scontrolSetDebug(in, o, []string{p.Value}), true
		case abbreviates(p.Name, "StepId", 4):
			return updateStep(in, pairs), true
		case exclusionField(p.Name) != "":
			return updateExclusions(in, pairs), true
		}
	}
	return 0, false
}

// parseEntityName parses an abbreviation of job, node, partition or reservation. It returns 0 for
// anything else.
func parseEntityName(word string) slurm.Entity {
	switch {
	case abbreviates(word, "job", 1):
		return slurm.UpdateJob
	case abbreviates(word, "node", 1):
		return slurm.UpdateNode
	case abbreviates(word, "partition", 1):
		return slurm.UpdatePartition
	case abbreviates(word, "reservation", 3):
		return slurm.UpdateReservation
	}
	return 0
}

// scontrolCreate creates a reservation, a partition or nodes. Node attributes use the names of
// slurm.conf(5) and are validated by the controller.
func scontrolCreate(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	pairs := make([]api.Pair, 0, len(args))
	entity := slurm.Entity(0)
	for i, p := range splitPairs(args) {
		if i == 0 && p.Op == "!" {
			entity = parseEntityName(p.Name)
			continue
		}
		pairs = append(pairs, p)
	}
	if entity == 0 {
		entity = findUpdateEntity(pairs)
	}
	switch entity {
	case slurm.UpdateReservation, slurm.UpdatePartition:
		return sendUpdate(in, o, "create", entity, pairs)
	case slurm.UpdateNode:
		return sendChange(in, api.MethodUpdateNode, &api.UpdateRequest{Action: "create", Pairs: pairs}, &api.ChangeReply{})
	}
	in.Errorf("Invalid creation entity: %s", args[0])
	return 1
}

// scontrolDelete deletes a reservation, a partition or nodes.
func scontrolDelete(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	if len(args) == 2 && parseEntityName(args[0]) == slurm.UpdateReservation && !strings.Contains(args[1], "=") {
		return sendDelete(in, "delete_reservation "+args[0], slurm.UpdateReservation, "ReservationName="+args[1])
	}
	if len(args) == 2 && parseEntityName(args[0]) == slurm.UpdatePartition && !strings.Contains(args[1], "=") {
		return sendDelete(in, "delete_partition "+args[0], slurm.UpdatePartition, "PartitionName="+args[1])
	}
	p := splitPair(args[len(args)-1])
	if len(args) == 2 && parseEntityName(args[0]) == slurm.UpdateNode && p.Op == "!" {
		p = api.Pair{Name: "NodeName", Value: args[1]}
	}
	switch {
	case p.Op == "" && abbreviates(p.Name, "ReservationName", 3):
		return sendDelete(in, "delete_reservation "+args[len(args)-1], slurm.UpdateReservation, "ReservationName="+p.Value)
	case p.Op == "" && abbreviates(p.Name, "PartitionName", 1):
		return sendDelete(in, "delete_partition "+args[len(args)-1], slurm.UpdatePartition, "PartitionName="+p.Value)
	case abbreviates(p.Name, "NodeName", 1):
		return sendDelete(in, "delete_node "+args[len(args)-1], slurm.UpdateNode, "NodeName="+p.Value)
	}
	if len(args) == 1 && p.Op == "!" || len(args) > 2 {
		in.Errorf("Proper format is 'delete <ENTITY>=<ID>' or 'delete <ENTITY> <ID>'")
		return 1
	}
	fmt.Fprintf(in.Stderr, "Invalid deletion entity: %s\n", args[0])
	return 1
}

// sendDelete deletes the object that pair, a Name=value string, identifies. errorPrefix precedes
// an error from the controller.
func sendDelete(in *cli.Invocation, errorPrefix string, entity slurm.Entity, pair string) int {
	request := &api.UpdateRequest{Action: "delete", Pairs: []api.Pair{splitPair(pair)}}
	return sendChangeWithPrefix(in, errorPrefix+": ", updateMethod(entity), request, &api.ChangeReply{})
}

// sendUpdate validates the fields, resolves times in the user's time zone, sends the update and
// returns the exit code.
func sendUpdate(in *cli.Invocation, o *ScontrolOptions, action string, entity slurm.Entity, pairs []api.Pair) int {
	request := &api.UpdateRequest{Action: action}
	for _, p := range pairs {
		resolved, use, ok := resolvePair(in, action, entity, p)
		if !ok {
			return 1
		}
		if use {
			request.Pairs = append(request.Pairs, resolved)
		}
	}
	if action == "create" && !checkRequiredFields(in, entity, request.Pairs) {
		return 1
	}
	if action == "update" && len(request.Pairs) == 1 { // only the object's name was given
		switch entity {
		case slurm.UpdateNode:
			fmt.Fprintln(in.Stderr, "No changes specified")
			return 1
		case slurm.UpdatePartition:
			in.Errorf("No changes specified")
			return 1
		}
	}
	if entity == slurm.UpdateJob {
		return updateJobs(in, o, request)
	}
	var reply api.ChangeReply
	if code := sendChange(in, updateMethod(entity), request, &reply); code != 0 {
		return code
	}
	if slices.ContainsFunc(request.Pairs, setsCPUBind) {
		fmt.Fprintln(in.Stderr, "scontrol: warning: CpuBind is recorded but has no effect; bind tasks with srun --cpu-bind")
	}
	return reportFailures(in, o, &reply)
}

// updateJobs sends an update of jobs and returns the exit code.
func updateJobs(in *cli.Invocation, o *ScontrolOptions, request *api.UpdateRequest) int {
	var jobs []string
	var fields []api.Pair
	for _, p := range request.Pairs {
		if p.Name == "JobId" {
			jobs = append(jobs, slurm.SplitOutsideBrackets(strings.Trim(p.Value, ","), ',')...)
		} else {
			fields = append(fields, p)
		}
	}
	send := func(client *api.Client, part []string, reply *api.ChangeReply) error {
		if len(part) == len(jobs) {
			return api.MethodUpdateJob.Invoke(client, request, reply)
		}
		pairs := append([]api.Pair{{Name: "JobId", Value: strings.Join(part, ",")}}, fields...)
		return api.MethodUpdateJob.Invoke(client, &api.UpdateRequest{Action: request.Action, Pairs: pairs}, reply)
	}
	code := changeJobs(in, jobs, api.JobsInPart, send, func(reply *api.ChangeReply) int { return reportFailures(in, o, reply) })
	if jobs, resized := resizedJobs(request.Pairs); resized && code == 0 {
		return writeResizeScripts(in, jobs)
	}
	return code
}

// setsCPUBind reports whether p gives a node or partition a default task binding.
func setsCPUBind(p api.Pair) bool {
	return p.Name == "CpuBind" && p.Value != "" && !strings.EqualFold(p.Value, "off")
}

// checkRequiredFields reports whether pairs contain the fields needed to create an object, and
// prints an error if not.
func checkRequiredFields(in *cli.Invocation, entity slurm.Entity, pairs []api.Pair) bool {
	has := func(names ...string) bool {
		return slices.ContainsFunc(pairs, func(p api.Pair) bool { return slices.Contains(names, p.Name) })
	}
	switch {
	case entity == slurm.UpdatePartition && len(pairs) == 0:
		in.Errorf("Invalid input: partition  Request aborted")
	case entity == slurm.UpdateReservation && !has("StartTime"):
		in.Errorf("A start time must be given.  No reservation created.")
	case entity == slurm.UpdateReservation && !has("EndTime", "Duration"):
		in.Errorf("An end time or duration must be given.  No reservation created.")
	default:
		return true
	}
	return false
}

// resolvePair expands a field's abbreviated name, validates its value and converts a time to Unix
// seconds. use is false if the field is to be skipped; ok is false if an error was printed.
func resolvePair(in *cli.Invocation, action string, entity slurm.Entity, p api.Pair) (_ api.Pair, use, ok bool) {
	name, isTime, ok := slurm.FindUpdateField(entity, p.Name)
	done := "update"
	if action == "create" {
		done = "created"
	}
	switch {
	case p.Op == "!" && (entity == slurm.UpdateNode || entity == slurm.UpdatePartition):
		in.Errorf("Invalid input: %s  Request aborted", p.Name)
		return p, false, false
	case p.Op == "!" && !(ok && (name == "ResetAccrueTime" || name == "Skip")):
		fmt.Fprintf(in.Stderr, "Invalid input: %s\nRequest aborted\n", p.Name)
		return p, false, false
	case !ok:
		reportUnsupportedField(in, entity, p, done)
		return p, false, false
	}
	typed := p.Name
	p.Name, p.Value = name, cleanValue(in, name, p.Value)
	if entity == slurm.UpdateReservation && !checkUsersAndGroups(in, action, &p) {
		return p, false, false
	}
	if entity == slurm.UpdatePartition && !checkPartitionField(in, &p, typed) {
		return p, false, false
	}
	if entity == slurm.UpdateJob && !checkJobField(in, &p, typed) {
		return p, false, false
	}
	isUnset := p.Value == "" || entity == slurm.UpdateJob && p.Value == "0"
	if !isTime || isUnset {
		return p, true, true
	}
	t, err := in.ParseTime(p.Value, in.Now(), slurm.Future)
	if err != nil || t.IsZero() {
		if err != nil {
			fmt.Fprintln(in.Stderr, err)
		}
		if entity == slurm.UpdateJob {
			return p, false, true // skip the field
		}
		in.Errorf("Invalid %s time %s=%s.  No reservation %s.", strings.ToLower(strings.TrimSuffix(p.Name, "Time")), typed, p.Value, done)
		if done == "update" && err != nil {
			fmt.Fprintln(in.Stderr, "slurm_update error: "+api.CodeTime.Text())
		}
		return p, false, false
	}
	p.Value = strconv.FormatInt(t.Unix(), 10)
	return p, true, true
}

// reportUnsupportedField prints that a field cannot be set, with a hint if Slurm supports it. done
// is the verb for the reservation message, "created" or "update".
func reportUnsupportedField(in *cli.Invocation, entity slurm.Entity, p api.Pair, done string) {
	const unsupported = "Update of this parameter is not supported: %s=%s\n"
	switch entity {
	case slurm.UpdateReservation:
		in.Errorf("Unknown parameter %s=%s.  No reservation %s.", p.Name, p.Value, done)
	case slurm.UpdatePartition:
		in.Errorf(unsupported, p.Name, p.Value)
		in.Errorf("Request aborted")
	default:
		fmt.Fprintf(in.Stderr, unsupported+"Request aborted\n", p.Name, p.Value)
	}
	if instead := slurm.UnsupportedFieldHint(entity, p.Name); instead != "" {
		fmt.Fprintf(in.Stderr, "scontrol: %s\n", instead)
	}
}

// checkUsersAndGroups reports whether the users or groups in a reservation field exist on this
// host, and replaces numeric IDs with names. In an update, Users=+ann means Users+=ann.
func checkUsersAndGroups(in *cli.Invocation, action string, p *api.Pair) bool {
	if p.Name != "Users" && p.Name != "Groups" {
		return true
	}
	prefix, noUser := "Error creating the reservation", api.CodeUnspecified.Text() // Slurm's text
	if action == "update" {
		prefix = "slurm_update error"
		noUser = api.CodeInvalidUser.Text()
		if rest, ok := strings.CutPrefix(p.Value, "+"); ok && p.Op == "" {
			p.Op = "+"
			p.Value = rest
		}
	}
	for _, name := range cli.SplitList(p.Value) {
		name = strings.TrimLeft(name, "+-")
		switch {
		case name == "":
		case p.Name == "Users" && !cli.UserExists(name):
			fmt.Fprintf(in.Stderr, "%s: %s\nscontrol: there is no user %q on this host\n", prefix, noUser, name)
			return false
		case p.Name == "Groups" && !cli.GroupExists(name):
			fmt.Fprintf(in.Stderr, "%s: Invalid group id\nscontrol: there is no group %q on this host\n", prefix, name)
			return false
		}
	}
	p.Value = resolveIDs(p.Value, map[string]func(string) string{"Users": cli.UserName, "Groups": cli.GroupName}[p.Name])
	return true
}

// resolveIDs replaces the numeric user or group IDs in a list with names, because the controller
// compares names.
func resolveIDs(list string, nameOf func(id string) string) string {
	items := strings.Split(list, ",")
	for i, w := range items {
		name := strings.TrimLeft(w, "+-")
		if _, err := strconv.ParseUint(name, 10, 32); err == nil && nameOf != nil {
			items[i] = w[:len(w)-len(name)] + nameOf(name)
		}
	}
	return strings.Join(items, ",")
}
