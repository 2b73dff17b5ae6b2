package reservations

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/reservation"
	"muster/job"
	"muster/partition"
)

// supportedFlags lists the supported reservation flags in the order in which Slurm prints them.
var supportedFlags = []string{
	partition.Maint, partition.Flex, partition.Overlap, partition.IgnoreJobs,
	partition.Hourly, partition.Daily, partition.Weekday, partition.Weekend, partition.Weekly,
	reservation.SpecNodes, reservation.AllNodes, partition.AnyNodes, partition.StaticAlloc, reservation.PartNodes,
	partition.Replace, partition.ReplaceDown, partition.PurgeComp, partition.NoHoldJobsAfter,
	partition.Magnetic, partition.UserDelete, partition.TimeFloat, partition.ForceStart,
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
	{"MAINTENANCE", 3, partition.Maint}, {"OVERLAP", 1, partition.Overlap}, {"FLEX", 1, partition.Flex}, {"IGNORE_JOBS", 1, partition.IgnoreJobs},
	{"HOURLY", 1, partition.Hourly}, {"DAILY", 1, partition.Daily}, {"WEEKDAY", 1, partition.Weekday}, {"WEEKEND", 1, partition.Weekend},
	{"WEEKLY", 1, partition.Weekly}, {"ANY_NODES", 1, partition.AnyNodes}, {"LICENSE_ONLY", 1, partition.AnyNodes}, {"STATIC_ALLOC", 1, partition.StaticAlloc},
	{"PART_NODES", 2, reservation.PartNodes}, {"MAGNETIC", 3, partition.Magnetic}, {"PROMISCUOUS", 2, partition.Magnetic}, {"PURGE_COMP", 2, partition.PurgeComp},
	{"TIME_FLOAT", 1, partition.TimeFloat}, {"REPLACE", 1, partition.Replace}, {"REPLACE_DOWN", 8, partition.ReplaceDown},
	{"NO_HOLD_JOBS_AFTER_END", 1, partition.NoHoldJobsAfter}, {"USER_DELETE", 1, partition.UserDelete}, {"FORCE_START", 1, partition.ForceStart},
}

// recurrencePeriods maps each recurrence flag to the time between occurrences, or to 0 if that
// varies.
var recurrencePeriods = map[string]job.Time{partition.Hourly: 3_600_000, partition.Daily: 24 * 3_600_000, partition.Weekly: 7 * 24 * 3_600_000,
	partition.Weekday: 0, partition.Weekend: 0}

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
		flag, ok := parseFlag(word)
		if !ok {
			return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Error parsing flags " + f.Value + u.errorSuffix(),
				Hint: fmt.Sprintf("unknown flag %s; supported flags are %s", word, strings.Join(supportedFlags, ", "))}
		}
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(had string) bool { return flagName(had) == flagName(flag) })
		if op != "-" {
			v.Flags = append(v.Flags, flag)
		}
	}
	return nil
}

// parseFlag returns the canonical form of a flag keyword. PURGE_COMP includes its duration.
func parseFlag(word string) (flag string, ok bool) {
	name, span, timed := strings.Cut(word, "=")
	at := slices.IndexFunc(flagSpellings, func(s flagSpelling) bool { return len(name) >= s.minLen && strings.HasPrefix(s.word, name) })
	if at < 0 {
		return "", false
	}
	flag = flagSpellings[at].flag
	if flag != partition.PurgeComp {
		return flag, !timed
	}
	if !timed {
		span = "5" // default in minutes (scontrol(1))
	}
	seconds, err := slurm.ParseSeconds(span)
	return flag + "=" + string(slurm.AppendSpan(nil, seconds)), err == nil && seconds >= 0
}

// flagName strips the =duration suffix from a flag.
func flagName(flag string) string {
	name, _, _ := strings.Cut(flag, "=")
	return name
}

// resolveFlags validates the combination of flags and derives the recurrence period and the
// TIME_FLOAT offset.
func (u *reservationUpdate) resolveFlags() error {
	v := &u.value
	v.Every = 0
	floats := v.Has(partition.TimeFloat)
	v.Float = 0
	if floats {
		v.Float = v.Start - u.now
	}
	if floats && v.Float <= 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextTime, Hint: "a TIME_FLOAT reservation must start in the future, for example StartTime=now+10minutes"}
	}
	recurs := 0
	for _, f := range v.Flags {
		if every, ok := recurrencePeriods[f]; ok {
			recurs++
			v.Every = every
		}
	}
	wholePartition := v.Partition != "" && u.allNodes
	replacesNodes := v.Has(partition.Replace) || v.Has(partition.ReplaceDown)
	switch {
	case v.Has(partition.ForceStart) && recurs == 0:
		return api.Invalid("scontrol: error: FORCE_START flag requires a reoccuring reservation. No reservation created.")
	case v.Has(reservation.PartNodes) && u.create && !wholePartition:
		return api.Invalid("scontrol: error: PART_NODES flag requires specifying a Partition and ALL nodes" + u.errorSuffix())
	case u.create && u.demand.NodesNamed && replacesNodes:
		return api.Invalid("scontrol: error: REPLACE or REPLACE_DOWN flags should be used with the NodeCnt reservation option; do not specify Nodes\n" + u.prefix + slurm.TextNodeName)
	case recurs > 1,
		recurs == 1 && v.End == 0,
		v.Has(partition.Replace) && v.Has(partition.StaticAlloc),
		v.Has(partition.AnyNodes) && len(v.Licenses) == 0 && !u.demand.NodesNamed:
		return api.Invalid(u.prefix + slurm.TextReservation)
	case v.Every != 0 && v.End-v.Start > v.Every:
		return api.Invalid(u.prefix + textOverlap)
	}
	return nil
}

// sortFlags sorts the flags into Slurm's display order.
func (u *reservationUpdate) sortFlags() {
	order := func(f string) int { return slices.Index(supportedFlags, flagName(f)) }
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
		return api.Invalid(u.prefix + "Reservation given is not skipable, try deleting instead")
	}
	return nil
}
