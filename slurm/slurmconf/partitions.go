package slurmconf

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/slurm"
)

// Partition is a partition with the values that slurmctld uses.
type Partition struct {
	// Params starts with PartitionName and holds the parameters that take effect, including those
	// inherited from PartitionName=DEFAULT and the cluster's DisableRootJobs. They are normalized:
	//
	//   - Only the default partition has Default.
	//   - Priority is replaced by PriorityTier and PriorityJobFactor.
	//   - AllowAccounts, AllowGroups, AllowQos and AllocNodes are absent if they are ALL. Account
	//     and QOS names are in lower case.
	//   - MaxTime and DefaultTime are a number of minutes or INFINITE.
	//   - State is UP, DOWN, DRAIN or INACTIVE, and Nodes is separated by commas.
	//   - OverSubscribe is NO, YES:count or FORCE:count, and Exclusive is NO, NODE, USER or TOPO.
	//     They replace Shared, ExclusiveUser and ExclusiveTopo.
	Params Line
}

// Name returns the partition's name.
func (p Partition) Name() string { return p.Params[0].Value }

// partitionNumbers lists the numeric partition parameters with their maximum values.
var partitionNumbers = map[string]uint64{
	"defcpupergpu": math.MaxUint64, "defmempercpu": math.MaxUint64, "defmempergpu": math.MaxUint64,
	"defmempernode": math.MaxUint64, "maxmempercpu": math.MaxUint64, "maxmempernode": math.MaxUint64,
	"gracetime": math.MaxUint32, "maxcpuspernode": math.MaxUint32, "maxcpuspersocket": math.MaxUint32,
	"maxnodes": math.MaxUint32, "minnodes": math.MaxUint32, "priority": math.MaxUint16,
	"priorityjobfactor": math.MaxUint16, "prioritytier": math.MaxUint16,
	"resumetimeout": math.MaxUint16, "suspendtimeout": math.MaxUint16,
}

var (
	partitionBooleans = []string{
		"Default", "DisableRootJobs", "ExclusiveTopo", "ExclusiveUser", "Hidden", "LLN", "PowerDownOnIdle", "ReqResv", "RootOnly",
	}
	// notInherited lists the parameters that Slurm accepts on a DEFAULT line, but does not apply.
	notInherited = []string{
		"DisableRootJobs", "ExclusiveTopo", "ExclusiveUser", "PowerDownOnIdle", "SelectTypeParameters", "SuspendTime",
	}
	partitionPrecedence = []precedence{
		{"AllowAccounts", "DenyAccounts"},
		{"AllowQos", "DenyQos"},
		{"DefMemPerNode", "DefMemPerCPU"},
		{"MaxMemPerNode", "MaxMemPerCPU"},
		{"Priority", "PriorityTier"},
		{"Priority", "PriorityJobFactor"},
		{"OverSubscribe", "Shared"},
	}
)

// addPartitions processes the PartitionName lines.
func (c *Config) addPartitions(lines []Line) error {
	var defaults Line
	for _, line := range lines {
		line, err := normalizePartitionValues(c.dropOverridden(line))
		if err != nil {
			return err
		}
		if strings.EqualFold(line[0].Value, "DEFAULT") {
			for _, name := range notInherited {
				if p := line.Get(name); p.IsSet() {
					c.warn(p, "Slurm does not apply it from PartitionName=DEFAULT")
				}
			}
			defaults = line.without(notInherited...).inherit(defaults)
			continue
		}
		if slices.ContainsFunc(c.Partitions, func(p Partition) bool { return p.Name() == line[0].Value }) {
			return line[0].errorf("the partition is already defined")
		}
		params := c.resolvePartition(line.inherit(defaults))
		if params.Get("Default").IsSet() {
			c.clearDefaultPartition(line[0].Value)
		}
		c.Partitions = append(c.Partitions, Partition{Params: params})
	}
	return nil
}

// clearDefaultPartition removes Default from the partitions read so far, because the last default
// partition takes precedence.
func (c *Config) clearDefaultPartition(winner string) {
	for i := range c.Partitions {
		earlier := &c.Partitions[i]
		if p := earlier.Params.Get("Default"); p.IsSet() {
			c.warn(p, "Slurm ignores it for "+earlier.Name()+" because the later partition "+winner+" sets it too")
			earlier.Params = earlier.Params.without("Default")
		}
	}
}

// normalizePartitionValues validates the values of a PartitionName line and puts each into its
// canonical form.
func normalizePartitionValues(line Line) (Line, error) {
	if err := checkNumbers(line, partitionNumbers); err != nil {
		return nil, err
	}
	line = slices.Clone(line)
	for i, p := range line {
		value, want := normalizePartitionValue(p)
		if want != "" {
			return nil, p.errorf("want %s", want)
		}
		line[i].Value = value
	}
	return line, nil
}

// normalizePartitionValue returns the canonical value of a parameter. If the value is invalid, it
// returns a description of the valid values as want.
func normalizePartitionValue(p Param) (value, want string) {
	upper := strings.ToUpper(p.Value)
	switch strings.ToLower(p.Name) {
	case "allowaccounts", "denyaccounts", "allowqos", "denyqos":
		return strings.ToLower(p.Value), ""
	case "nodes":
		return strings.Join(strings.Fields(p.Value), ","), ""
	case "maxtime", "defaulttime":
		return normalizeMinutes(upper)
	case "oversubscribe", "shared":
		return normalizeOverSubscribe(upper)
	case "exclusive":
		if !slices.Contains([]string{"NO", "NONE", "NODE", "USER", "TOPO"}, upper) {
			return "", "NO, NODE, USER or TOPO"
		}
		return strings.Replace(upper, "NONE", "NO", 1), ""
	case "state":
		for _, state := range []string{"UP", "DOWN", "DRAIN", "INACTIVE"} {
			if strings.HasPrefix(upper, state) {
				return state, ""
			}
		}
		return "", "UP, DOWN, DRAIN or INACTIVE"
	}
	if slices.ContainsFunc(partitionBooleans, p.Is) && !p.isBoolean() {
		return "", "YES or NO"
	}
	return p.Value, ""
}

func normalizeMinutes(text string) (value, want string) {
	switch text {
	case "INFINITE", "UNLIMITED", "-1":
		return "INFINITE", ""
	case "NONE": // as printed by scontrol for a missing DefaultTime
		return "", ""
	}
	seconds, err := slurm.ParseSeconds(text)
	if err != nil {
		return "", "minutes, a time such as 1-12:00:00, or INFINITE"
	}
	return strconv.FormatInt((int64(seconds)+59)/60, 10), ""
}

func normalizeOverSubscribe(text string) (value, want string) {
	mode, countText, hasCount := strings.Cut(text, ":")
	count := 4
	if hasCount {
		count, _ = strconv.Atoi(countText) // Slurm treats an invalid count as NO
	}
	switch {
	case text == "NO" || text == "EXCLUSIVE":
		return text, ""
	case mode == "YES" && count > 1, mode == "FORCE" && count > 0:
		return mode + ":" + strconv.Itoa(count), ""
	case mode == "YES" || mode == "FORCE":
		return "NO", ""
	}
	return "", "NO, EXCLUSIVE, YES or FORCE"
}

// resolvePartition applies the rules that involve several parameters of a partition.
func (c *Config) resolvePartition(params Line) Line {
	params = slices.DeleteFunc(params, func(p Param) bool {
		isAllowList := slices.ContainsFunc([]string{"AllowAccounts", "AllowGroups", "AllowQos", "AllocNodes"}, p.Is)
		isTime := p.Is("MaxTime") || p.Is("DefaultTime")
		return isAllowList && strings.EqualFold(p.Value, "ALL") || isTime && p.Value == "" || p.Is("Default") && !p.Bool()
	})
	params = c.applyPrecedence(params, partitionPrecedence)
	if p := params.Get("Priority"); p.IsSet() {
		params = append(params.without("Priority"), p.withName("PriorityTier"), p.withName("PriorityJobFactor"))
	}
	if p := c.Get("DisableRootJobs"); p.Bool() && !params.Get("DisableRootJobs").IsSet() {
		params = append(params, p)
	}
	maxTime, isLimited := params.Get("MaxTime").Uint()
	defaultTime, _ := params.Get("DefaultTime").Uint()
	if isLimited && defaultTime > maxTime {
		c.warn(params.Get("DefaultTime"), "Slurm ignores it in partition "+params[0].Value+" because it exceeds MaxTime")
		params = params.without("DefaultTime")
	}
	return resolveSharing(params)
}

// resolveSharing reduces the parameters that control node sharing to OverSubscribe and Exclusive.
func resolveSharing(params Line) Line {
	sharing := cmp.Or(params.Get("OverSubscribe"), params.Get("Shared")).withName("OverSubscribe")
	exclusive := params.Get("Exclusive")
	switch {
	case exclusive.IsSet():
	case params.Get("ExclusiveTopo").Bool():
		exclusive = params.Get("ExclusiveTopo").WithValue("TOPO")
	case params.Get("ExclusiveUser").Bool():
		exclusive = params.Get("ExclusiveUser").WithValue("USER")
	}
	isWholeNode := sharing.Value == "EXCLUSIVE" || !sharing.IsSet() && params.Get("ExclusiveTopo").Bool()
	if isWholeNode && (exclusive.Value == "" || exclusive.Value == "USER") {
		exclusive = cmp.Or(exclusive, sharing).WithValue("NODE")
	}
	params = params.without("OverSubscribe", "Shared", "Exclusive", "ExclusiveTopo", "ExclusiveUser")
	isOverridden := isWholeNode || exclusive.Value == "NODE" || exclusive.Value == "TOPO"
	if sharing.IsSet() && !isOverridden {
		params = append(params, sharing)
	}
	if exclusive.IsSet() {
		params = append(params, exclusive.withName("Exclusive"))
	}
	return params
}
