package reservation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
	"muster/partition"
)

// reservationFlags are the flags with a meaning here, in the order in which Slurm
// shows them.
var reservationFlags = []string{partition.Maint, partition.Flex, partition.Overlap, partition.IgnoreJobs, partition.Hourly, partition.Daily,
	partition.Weekday, partition.Weekend, partition.Weekly, specNodes, allNodes, anyNodes, partition.StaticAlloc, partNodes,
	partition.Replace, partition.ReplaceDown, partition.PurgeComp, partition.NoHoldJobsAfter, partition.Magnetic, partition.UserDelete, partition.TimeFloat, partition.ForceStart}

// The flags that say how nodes were named (scontrol(1), Flags): one by one, all of the
// cluster, all of a partition, or none.
const (
	specNodes = "SPEC_NODES"
	allNodes  = "ALL_NODES"
	partNodes = "PART_NODES"
	anyNodes  = partition.AnyNodes
)

// spelling is a word for a flag, which may be cut down to its first letters.
type spelling struct {
	word  string
	least int
	flag  string
}

// spellings are tried in this order, so that a short word means what it does in Slurm.
var spellings = []spelling{
	{"MAINTENANCE", 3, partition.Maint}, {"OVERLAP", 1, partition.Overlap}, {"FLEX", 1, partition.Flex}, {"IGNORE_JOBS", 1, partition.IgnoreJobs},
	{"HOURLY", 1, partition.Hourly}, {"DAILY", 1, partition.Daily}, {"WEEKDAY", 1, partition.Weekday}, {"WEEKEND", 1, partition.Weekend},
	{"WEEKLY", 1, partition.Weekly}, {"ANY_NODES", 1, anyNodes}, {"LICENSE_ONLY", 1, anyNodes}, {"STATIC_ALLOC", 1, partition.StaticAlloc},
	{"PART_NODES", 2, partNodes}, {"MAGNETIC", 3, partition.Magnetic}, {"PROMISCUOUS", 2, partition.Magnetic}, {"PURGE_COMP", 2, partition.PurgeComp},
	{"TIME_FLOAT", 1, partition.TimeFloat}, {"REPLACE", 1, partition.Replace}, {"REPLACE_DOWN", 8, partition.ReplaceDown},
	{"NO_HOLD_JOBS_AFTER_END", 1, partition.NoHoldJobsAfter}, {"USER_DELETE", 1, partition.UserDelete}, {"FORCE_START", 1, partition.ForceStart},
}

// periods are the distances of the occurrences that the flags ask for; 0: not always
// the same.
var periods = map[string]job.Time{partition.Hourly: 3_600_000, partition.Daily: 24 * 3_600_000, partition.Weekly: 7 * 24 * 3_600_000,
	partition.Weekday: 0, partition.Weekend: 0}

// setFlags adds flags, or takes away those behind a minus. As in Slurm the others stay, also with a plain Flags=.
func (u *reservationUpdate) setFlags(f api.Pair) error {
	v := &u.value
	op := f.Op
	for word := range strings.FieldsFuncSeq(strings.ToUpper(f.Value), func(r rune) bool { return r == ',' }) {
		if word[0] == '+' || word[0] == '-' {
			op = word[:1]
			word = word[1:]
		}
		flag, ok := readFlag(word)
		if !ok {
			return &api.Error{Kind: api.ErrInvalid, Text: "scontrol: error: Error parsing flags " + f.Value + u.none(),
				Hint: fmt.Sprintf("the flag %s is not known here; there are %s", word, strings.Join(reservationFlags, ", "))}
		}
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(had string) bool { return flagName(had) == flagName(flag) })
		if op != "-" {
			v.Flags = append(v.Flags, flag)
		}
	}
	return nil
}

// readFlag gives a flag as it is shown, PURGE_COMP with its time.
func readFlag(word string) (flag string, ok bool) {
	name, span, timed := strings.Cut(word, "=")
	at := slices.IndexFunc(spellings, func(s spelling) bool { return len(name) >= s.least && strings.HasPrefix(s.word, name) })
	if at < 0 {
		return "", false
	}
	flag = spellings[at].flag
	if flag != partition.PurgeComp {
		return flag, !timed
	}
	if !timed {
		span = "5" // minutes, scontrol(1)
	}
	seconds, err := slurm.ParseSeconds(span)
	return flag + "=" + string(slurm.AppendSpan(nil, seconds)), err == nil && seconds >= 0
}

// flagName is a flag without its time.
func flagName(flag string) string {
	name, _, _ := strings.Cut(flag, "=")
	return name
}

// settleFlags checks the flags together and works out the distance of occurrences.
func (u *reservationUpdate) settleFlags() error {
	v := &u.value
	v.Every = 0
	floats := v.Has(partition.TimeFloat)
	v.Float = 0
	if floats {
		v.Float = v.Start - u.now
	}
	if floats && v.Float <= 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: u.prefix + slurm.TextTime, Hint: "the start of a reservation with TIME_FLOAT is ahead of now, as in StartTime=now+10minutes"}
	}
	recurs := 0
	for _, f := range v.Flags {
		if every, ok := periods[f]; ok {
			recurs++
			v.Every = every
		}
	}
	switch {
	case v.Has(partition.ForceStart) && recurs == 0:
		return api.Invalid("scontrol: error: FORCE_START flag requires a reoccuring reservation. No reservation created.")
	case v.Has(partNodes) && u.create && (v.Partition == "" || !u.all):
		return api.Invalid("scontrol: error: PART_NODES flag requires specifying a Partition and ALL nodes" + u.none())
	case u.create && u.chosen && (v.Has(partition.Replace) || v.Has(partition.ReplaceDown)):
		return api.Invalid("scontrol: error: REPLACE or REPLACE_DOWN flags should be used with the NodeCnt reservation option; do not specify Nodes\n" + u.prefix + slurm.TextNodeName)
	case recurs > 1, recurs == 1 && v.End == 0, v.Has(partition.Replace) && v.Has(partition.StaticAlloc), v.Has(anyNodes) && len(v.Licenses) == 0 && !u.chosen:
		return api.Invalid(u.prefix + slurm.TextReservation)
	case v.Every != 0 && v.End-v.Start > v.Every:
		return api.Invalid(u.prefix + textOverlap)
	}
	return nil
}

// sortFlags puts the flags in Slurm's order.
func (u *reservationUpdate) sortFlags() {
	place := func(f string) int { return slices.Index(reservationFlags, flagName(f)) }
	u.value.Flags = slices.Clone(u.value.Flags)
	slices.SortStableFunc(u.value.Flags, func(a, b string) int { return place(a) - place(b) })
}

// Advance moves a recurring reservation to its next occurrence, at the same time of day in the cluster's
// zone; false: it does not recur. On a day whose clocks skip that time it is later by what they skip.
func Advance(r *partition.Reservation, zone *time.Location) bool {
	t := (wallClock(r.Start, zone) - r.Shift).Std().UTC()
	weekend := func(d time.Weekday) bool { return d == time.Saturday || d == time.Sunday }
	switch {
	case r.Has(partition.Hourly):
		r.Start = r.Start.Add(time.Hour)
		r.End = r.End.Add(time.Hour)
		r.Shift = 0
		return true
	case r.Has(partition.Daily):
		t = t.AddDate(0, 0, 1)
	case r.Has(partition.Weekly):
		t = t.AddDate(0, 0, 7)
	case r.Has(partition.Weekday):
		for t = t.AddDate(0, 0, 1); weekend(t.Weekday()); {
			t = t.AddDate(0, 0, 1)
		}
	case r.Has(partition.Weekend):
		for t = t.AddDate(0, 0, 1); !weekend(t.Weekday()); {
			t = t.AddDate(0, 0, 1)
		}
	default:
		return false
	}
	usual := job.TimeOf(t)
	start := job.TimeOf(time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), zone))
	start += max(0, usual-wallClock(start, zone)) // time.Date may answer with a moment before the gap
	r.Start, r.End, r.Shift = start, start+(r.End-r.Start), wallClock(start, zone)-usual
	return true
}

// wallClock is what the clocks of a zone show at a moment, read as if it were UTC.
func wallClock(at job.Time, zone *time.Location) job.Time {
	_, seconds := at.Std().In(zone).Zone()
	return at + job.Time(seconds)*1000
}

// skip passes over the next occurrence of a recurring reservation, or over what is
// left of the present one.
func (u *reservationUpdate) skip() error {
	zone, err := time.LoadLocation(u.snap.Cluster().TimeZone)
	if err != nil {
		return api.Errorf(api.ErrUnavailable, "the cluster's time zone is not known on this controller: %v", err)
	}
	if !Advance(&u.value, zone) {
		return api.Invalid(u.prefix + "Reservation given is not skipable, try deleting instead")
	}
	return nil
}
