package format

import (
	"cmp"
	"slices"
	"strings"

	"muster/api"
)

// NodeState returns a node's state as sinfo shows it, in long (%T) or compact (%t) form. The name
// is in lower case and may have a suffix, such as * for an unresponsive node.
func NodeState(base api.NodeBase, f api.NodeFlag, compact bool) string {
	word := func(long, short string) string {
		if compact {
			return short
		}
		return long
	}
	noResponse := ""
	if f&api.NodeNoResponse != 0 {
		noResponse = "*"
	}
	isMaint := f&api.NodeMaint != 0 && f&api.NodeDrain == 0
	busy := base == api.NodeAllocated || base == api.NodeMixed
	switch {
	case f&api.NodeInvalid != 0:
		return "inval"
	case isMaint && !busy && base != api.NodeDown:
		return "maint" + noResponse
	case f&api.NodeRebootIssued != 0 && !busy:
		return word("reboot^", "boot^")
	case f&api.NodeReboot != 0 && !busy:
		return word("reboot", "boot") + noResponse
	case f&api.NodeDrain != 0:
		if busy || f&api.NodeCompleting != 0 {
			return word("draining", "drng") + stateSuffix(f)
		}
		return word("drained", "drain") + stateSuffix(f)
	case f&api.NodeFail != 0:
		if busy || f&api.NodeCompleting != 0 {
			return word("failing", "failg") + noResponse
		}
		return "fail" + noResponse
	case base == api.NodeDown:
		return "down" + stateSuffix(f)
	case base == api.NodeAllocated:
		s := stateSuffix(f)
		if s == "" && f&api.NodeCompleting != 0 {
			s = "+"
		}
		return word("allocated", "alloc") + s
	case f&api.NodeCompleting != 0:
		return word("completing", "comp") + stateSuffix(f)
	}
	return availableState(base, f, word)
}

// availableState is NodeState for a node that is neither fully allocated nor out of service.
func availableState(base api.NodeBase, f api.NodeFlag, word func(long, short string) string) string {
	s := stateSuffix(f)
	switch base {
	case api.NodeIdle:
		switch {
		case s != "":
			return "idle" + s
		case f&api.NodeReserved != 0:
			return word("reserved", "resv")
		case f&api.NodePlanned != 0:
			return word("planned", "plnd")
		}
		return "idle"
	case api.NodeMixed:
		if s == "" && f&api.NodePlanned != 0 {
			s = "-"
		}
		return word("mixed", "mix") + s
	case api.NodeFuture:
		return word("future", "futr") + s
	}
	if f&api.NodeNoResponse != 0 {
		return word("unknown*", "unk*")
	}
	return word("unknown", "unk")
}

// stateSuffix returns the symbol that sinfo appends to a state name for the given flags.
func stateSuffix(f api.NodeFlag) string {
	switch {
	case f&api.NodeMaint != 0:
		return "$"
	case f&api.NodeRebootIssued != 0:
		return "^"
	case f&api.NodeReboot != 0:
		return "@"
	case f&api.NodePoweringUp != 0:
		return "#"
	case f&api.NodePoweringDown != 0:
		return "%"
	case f&api.NodePoweredDown != 0:
		return "~"
	case f&api.NodePowerDown != 0:
		return "!"
	case f&api.NodeNoResponse != 0:
		return "*"
	}
	return ""
}

// baseStateNames holds the base states as scontrol shows them.
var baseStateNames = [...]string{"UNKNOWN", "DOWN", "IDLE", "ALLOCATED", "MIXED", "FUTURE"}

// nodeFlagName describes a node flag in Slurm's terms.
type nodeFlagName struct {
	flag api.NodeFlag
	name string
	bit  uint // position in Slurm's numeric node state
}

// nodeFlagNames lists the flags in the order in which scontrol prints them.
var nodeFlagNames = [...]nodeFlagName{
	{api.NodeCloud, "CLOUD", 7},
	{api.NodeCompleting, "COMPLETING", 10},
	{api.NodeDrain, "DRAIN", 9},
	{api.NodeDynamic, "DYNAMIC_NORM", 26},
	{api.NodeInvalid, "INVALID_REG", 22},
	{api.NodeFail, "FAIL", 13},
	{api.NodeMaint, "MAINTENANCE", 15},
	{api.NodePowerDown, "POWER_DOWN", 23},
	{api.NodePowerUp, "POWER_UP", 24},
	{api.NodePoweredDown, "POWERED_DOWN", 12},
	{api.NodeReboot, "REBOOT_REQUESTED", 16},
	{api.NodeRebootIssued, "REBOOT_ISSUED", 20},
	{api.NodeReserved, "RESERVED", 5},
	{api.NodeNoResponse, "NOT_RESPONDING", 11},
	{api.NodePlanned, "PLANNED", 21},
	{api.NodePoweringUp, "POWERING_UP", 14},
	{api.NodePoweringDown, "POWERING_DOWN", 18},
}

// NodeStateNameList returns the names of a node's base state and flags, in the order of scontrol and
// sinfo.
func NodeStateNameList(base api.NodeBase, f api.NodeFlag) []string {
	return listStateNames(base, f, nodeFlagNames[:])
}

// NodeStateJSON is like NodeStateNameList, in the order of Slurm's JSON output.
func NodeStateJSON(base api.NodeBase, f api.NodeFlag) []string {
	byBit := nodeFlagNames
	slices.SortFunc(byBit[:], func(a, b nodeFlagName) int { return cmp.Compare(a.bit, b.bit) })
	return listStateNames(base, f, byBit[:])
}

func listStateNames(base api.NodeBase, f api.NodeFlag, order []nodeFlagName) []string {
	words := []string{baseStateNames[min(int(base), len(baseStateNames)-1)]}
	for _, x := range order {
		if f&x.flag != 0 {
			words = append(words, x.name)
		}
	}
	return words
}

// NodeStateSet is the state filter of sinfo -t.
type NodeStateSet struct {
	All     bool // a node must match every state (joined by &)
	filters []stateFilter
}

// stateFilter matches one state. A node must have all of the flags and, unless bases is empty, one
// of the bases.
type stateFilter struct {
	negated bool
	bases   []api.NodeBase
	flags   api.NodeFlag
	never   bool // a Slurm state that never occurs in Muster
}

// NodeStateNames lists the states that sinfo -t accepts. sinfo prints it after an invalid one.
const NodeStateNames = "unknown,down,idle,allocated,mixed,future,drain,drained,draining,no_respond,reserved,planned,blocked,cloud,completing," +
	"powering_down,powered_down,power_down,powering_up,power_up,inval,fail,maint,reboot,reboot^,external,dynamic_future,dynamic_norm"

// nodeStateAliases lists the other spellings that sinfo -t accepts, as SPELLING=NAME.
const nodeStateAliases = "boot=reboot,boot^=reboot^,reboot_requested=reboot,reboot_issued=reboot^,drng=draining,plnd=planned,resv=reserved," +
	"futr=future,invalid_reg=inval,maintenance=maint,pow_dn=power_down,pow_up=power_up,powring_dn=powering_down,powered_dn=powered_down"

// Add adds the state with the given name or prefix, ignoring case. A leading ~ or ! negates it.
// Add reports whether the name is valid.
func (s *NodeStateSet) Add(word string) bool {
	a := stateFilter{}
	if word != "" && (word[0] == '~' || word[0] == '!') {
		a.negated = true
		word = word[1:]
	}
	if word == "" {
		return false
	}
	word = strings.ToLower(word)
	for entry := range strings.SplitSeq(NodeStateNames+","+nodeStateAliases, ",") {
		spelling, name, isAlias := strings.Cut(entry, "=")
		if !isAlias {
			name = spelling
		}
		if strings.HasPrefix(spelling, word) {
			a.set(name)
			s.filters = append(s.filters, a)
			return true
		}
	}
	return false
}

// set makes the filter match the named state.
func (a *stateFilter) set(name string) {
	busy := []api.NodeBase{api.NodeAllocated, api.NodeMixed}
	switch name {
	case "unknown":
		a.bases = []api.NodeBase{api.NodeUnknown}
	case "down":
		a.bases = []api.NodeBase{api.NodeDown}
	case "idle":
		a.bases = []api.NodeBase{api.NodeIdle}
	case "allocated":
		a.bases = []api.NodeBase{api.NodeAllocated}
	case "mixed":
		a.bases = []api.NodeBase{api.NodeMixed}
	case "future":
		a.bases = []api.NodeBase{api.NodeFuture}
	case "drain":
		a.flags = api.NodeDrain
	case "drained":
		a.flags = api.NodeDrain
		a.bases = []api.NodeBase{api.NodeIdle, api.NodeDown}
	case "draining":
		a.flags = api.NodeDrain
		a.bases = busy
	case "no_respond":
		a.flags = api.NodeNoResponse
	case "reserved":
		a.flags = api.NodeReserved
	case "planned":
		a.flags = api.NodePlanned
	case "completing":
		a.flags = api.NodeCompleting
	case "inval":
		a.flags = api.NodeInvalid
	case "fail":
		a.flags = api.NodeFail
	case "maint":
		a.flags = api.NodeMaint
	case "reboot":
		a.flags = api.NodeReboot
	case "reboot^":
		a.flags = api.NodeRebootIssued
	case "cloud":
		a.flags = api.NodeCloud
	case "power_down":
		a.flags = api.NodePowerDown
	case "powering_down":
		a.flags = api.NodePoweringDown
	case "powered_down":
		a.flags = api.NodePoweredDown
	case "power_up":
		a.flags = api.NodePowerUp
	case "powering_up":
		a.flags = api.NodePoweringUp
	case "dynamic_norm":
		a.flags = api.NodeDynamic
	default:
		a.never = true
	}
}

// Empty reports whether no state has been added.
func (s *NodeStateSet) Empty() bool { return len(s.filters) == 0 }

// Has reports whether a node with the given state matches the filter.
func (s *NodeStateSet) Has(base api.NodeBase, f api.NodeFlag) bool {
	for i := range s.filters {
		a := &s.filters[i]
		in := a.matches(base, f) != a.negated
		if in != s.All {
			return in
		}
	}
	return s.All
}

func (a *stateFilter) matches(base api.NodeBase, f api.NodeFlag) bool {
	if a.never || f&a.flags != a.flags {
		return false
	}
	if len(a.bases) == 0 {
		return true
	}
	for _, b := range a.bases {
		// A drained node still matches its base state, and "allocated" matches any node with a job.
		isPartlyAllocated := b == api.NodeAllocated && base == api.NodeMixed && a.flags == 0
		if b == base || isPartlyAllocated {
			return true
		}
	}
	return false
}
