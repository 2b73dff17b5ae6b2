package reservations

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

// supportedFlags lists the supported reservation flags in the order in which Slurm prints them.
var supportedFlags = []string{
	partition.FlagMaint, partition.FlagFlex, partition.FlagOverlap, partition.FlagIgnoreJobs,
	partition.FlagHourly, partition.FlagDaily, partition.FlagWeekday, partition.FlagWeekend, partition.FlagWeekly,
	reservation.SpecNodes, reservation.AllNodes, partition.FlagAnyNodes, partition.FlagStatic, reservation.PartNodes,
	partition.FlagReplace, partition.FlagReplaceDown, partition.FlagPurgeComp, partition.FlagNoHoldJobsAfterEnd,
	partition.FlagMagnetic, partition.FlagUserDelete, partition.FlagTimeFloat, partition.FlagForceStart,
}

// flagSpelling maps a keyword, which may be abbreviated to minLen letters, to a flag.
type flagSpelling struct {
	word   string
	minLen int
	flag   string
}

// flagSpellings is searched in order, so that an ambiguous abbreviation resolves as it does in
// Slurm.
var flagSpellings = []flagSpelling{
	{"MAINTENANCE", 3, partition.FlagMaint}, {"OVERLAP", 1, partition.FlagOverlap}, {"FLEX", 1, partition.FlagFlex}, {"IGNORE_JOBS", 1, partition.FlagIgnoreJobs},
	{"HOURLY", 1, partition.FlagHourly}, {"DAILY", 1, partition.FlagDaily}, {"WEEKDAY", 1, partition.FlagWeekday}, {"WEEKEND", 1, partition.FlagWeekend},
	{"WEEKLY", 1, partition.FlagWeekly}, {"ANY_NODES", 1, partition.FlagAnyNodes}, {"LICENSE_ONLY", 1, partition.FlagAnyNodes}, {"STATIC_ALLOC", 1, partition.FlagStatic},
	{"PART_NODES", 2, reservation.PartNodes}, {"MAGNETIC", 3, partition.FlagMagnetic}, {"PROMISCUOUS", 2, partition.FlagMagnetic}, {"PURGE_COMP", 2, partition.FlagPurgeComp},
	{"TIME_FLOAT", 1, partition.FlagTimeFloat}, {"REPLACE", 1, partition.FlagReplace}, {"REPLACE_DOWN", 8, partition.FlagReplaceDown},
	{"NO_HOLD_JOBS_AFTER_END", 1, partition.FlagNoHoldJobsAfterEnd}, {"USER_DELETE", 1, partition.FlagUserDelete}, {"FORCE_START", 1, partition.FlagForceStart},
}

// recurrencePeriods maps each recurrence flag to the time between occurrences, or to 0 if that
// varies.
var recurrencePeriods = map[string]job.Time{partition.FlagHourly: 3_600_000, partition.FlagDaily: 24 * 3_600_000, partition.FlagWeekly: 7 * 24 * 3_600_000,
	partition.FlagWeekday: 0, partition.FlagWeekend: 0}

// setFlags adds flags, or removes those that follow a minus sign. As in Slurm, flags that are not
// mentioned are kept, even with a plain Flags=.
func (u *reservationUpdate) setFlags(f api.Pair) error {
	v := &u.value
	op := f.Op
	for word := range strings.FieldsFuncSeq(strings.ToUpper(f.Value), func(r rune) bool { return r == ',' }) {
		if word[0] == '+' || word[0] == '-' {
			op = word[:1]
			word = word[1:]
		}
		flag, seconds, ok := parseFlag(word)
		if !ok {
			return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Error parsing flags " + f.Value + u.errorSuffix(),
				Hint: fmt.Sprintf("unknown flag %s; supported flags are %s", word, strings.Join(supportedFlags, ", "))}
		}
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(had string) bool { return had == flag })
		if op != "-" {
			v.Flags = append(v.Flags, flag)
		}
		if flag == partition.FlagPurgeComp {
			v.PurgeSeconds = seconds
		}
	}
	if !v.HasFlag(partition.FlagPurgeComp) {
		v.PurgeSeconds = 0
	}
	return nil
}

// parseFlag returns the canonical form of a flag keyword, and the duration of PURGE_COMP.
func parseFlag(word string) (flag string, seconds int64, ok bool) {
	name, span, timed := strings.Cut(word, "=")
	at := slices.IndexFunc(flagSpellings, func(s flagSpelling) bool { return len(name) >= s.minLen && strings.HasPrefix(s.word, name) })
	if at < 0 {
		return "", 0, false
	}
	flag = flagSpellings[at].flag
	if flag != partition.FlagPurgeComp {
		return flag, 0, !timed
	}
	if !timed {
		span = "5" // default in minutes (scontrol(1))
	}
	seconds, err := slurm.ParseSeconds(span)
	return flag, seconds, err == nil && seconds >= 0
}

// resolveFlags validates the combination of flags and derives the recurrence period and the
// TIME_FLOAT offset.
func (u *reservationUpdate) resolveFlags() error {
	v := &u.value
	v.Period = 0
	floats := v.HasFlag(partition.FlagTimeFloat)
	v.FloatOffset = 0
	if floats {
		v.FloatOffset = v.Start - u.now
	}
	if floats && v.FloatOffset <= 0 {
		return api.Reject(api.ErrInvalid, api.CodeTime).WithPrefix(u.prefix).
			WithHint("a TIME_FLOAT reservation must start in the future, for example StartTime=now+10minutes")
	}
	recurs := 0
	for _, f := range v.Flags {
		if every, ok := recurrencePeriods[f]; ok {
			recurs++
			v.Period = every
		}
	}
	wholePartition := v.Partition != "" && u.allNodes
	replacesNodes := v.HasFlag(partition.FlagReplace) || v.HasFlag(partition.FlagReplaceDown)
	switch {
	case v.HasFlag(partition.FlagForceStart) && recurs == 0:
		return api.Invalid("scontrol: error: FORCE_START flag requires a reoccuring reservation. No reservation created.")
	case v.HasFlag(reservation.PartNodes) && u.create && !wholePartition:
		return api.Invalid("scontrol: error: PART_NODES flag requires specifying a Partition and ALL nodes" + u.errorSuffix())
	case u.create && u.demand.NodesNamed && replacesNodes:
		return api.Reject(api.ErrInvalid, api.CodeNodeName).WithPrefix("scontrol: error: REPLACE or REPLACE_DOWN flags should be used with the NodeCnt reservation option; do not specify Nodes\n" + u.prefix)
	case replacesNodes && (u.demand.NodesNamed || v.HasFlag(reservation.SpecNodes)):
		return u.flagConflictError("REPLACE and REPLACE_DOWN flags cannot be used with named nodes; use NodeCnt")
	case replacesNodes && (v.HasFlag(partition.FlagStatic) || v.IsMaintenance()):
		return u.flagConflictError("REPLACE and REPLACE_DOWN flags cannot be used with STATIC_ALLOC or MAINT flags")
	case floats && recurs > 0:
		return u.flagConflictError("A TIME_FLOAT reservation cannot recur")
	case recurs > 1,
		recurs == 1 && v.End == 0,
		v.HasFlag(partition.FlagAnyNodes) && len(v.Licenses) == 0 && !u.demand.NodesNamed:
		return api.Reject(api.ErrInvalid, api.CodeReservation).WithPrefix(u.prefix)
	case v.Period != 0 && v.End-v.Start > v.Period:
		return api.Reject(api.ErrInvalid, api.CodeReservationOverlap).WithPrefix(u.prefix)
	}
	return nil
}

// flagConflictError returns Slurm's error for flags that exclude each other.
func (u *reservationUpdate) flagConflictError(reason string) error {
	return api.Reject(api.ErrInvalid, api.CodeNotSupported).WithPrefix("scontrol: error: " + reason + "\n" + u.prefix)
}

// sortFlags sorts the flags into Slurm's display order.
func (u *reservationUpdate) sortFlags() {
	order := func(f string) int { return slices.Index(supportedFlags, f) }
	u.value.Flags = slices.Clone(u.value.Flags)
	slices.SortStableFunc(u.value.Flags, func(a, b string) int { return order(a) - order(b) })
}

// skipOccurrence skips the next occurrence of a recurring reservation, or the rest of the current
// one.
func (u *reservationUpdate) skipOccurrence() error {
	zone, err := time.LoadLocation(u.snap.Cluster().TimeZone)
	if err != nil {
		return api.Errorf(api.ErrUnavailable, "failed to load the cluster's time zone on this controller: %v", err)
	}
	if !reservation.Advance(&u.value, zone) {
		return api.Reject(api.ErrInvalid, api.CodeReservationNoSkip).WithPrefix(u.prefix)
	}
	return nil
}
