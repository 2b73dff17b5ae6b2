package migration

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/partition"
	"muster/slurm"
)

// Flags that show how the nodes of a reservation were chosen.
const (
	flagSpecNodes = "SPEC_NODES"
	flagAllNodes  = "ALL_NODES"
	flagPartNodes = "PART_NODES"
)

// reservationPlan holds the scontrol fields that recreate a reservation of Slurm.
type reservationPlan struct {
	name       string
	start, end int64 // Unix seconds
	flags      []string
	fields     []api.Pair // without the name, the times and the flags
}

// planReservation converts a row of the archive, which was exported at the given time.
func planReservation(r Row, exported, now time.Time) (*reservationPlan, error) {
	p := &reservationPlan{name: r["reservationname"], flags: strings.FieldsFunc(r["flags"], func(r rune) bool { return r == ',' })}
	var startErr, endErr error
	p.start, startErr = strconv.ParseInt(r["starttime"], 10, 64)
	p.end, endErr = strconv.ParseInt(r["endtime"], 10, 64)
	if err := errors.Join(startErr, endErr); err != nil {
		return nil, fmt.Errorf("reservation %s: %w", p.name, err)
	}
	if p.has(partition.FlagTimeFloat) {
		p.start += now.Unix() - exported.Unix()
		p.end += now.Unix() - exported.Unix()
	}
	add := func(name, value string) {
		if value != "" {
			p.fields = append(p.fields, api.Pair{Name: name, Value: value})
		}
	}
	for _, name := range []string{"Users", "Groups", "Accounts", "QOS", "AllowedPartitions", "Licenses", "PartitionName", "Features", "MaxStartDelay", "Comment"} {
		add(name, r[strings.ToLower(name)])
	}
	switch {
	case p.has(flagAllNodes, flagPartNodes):
		add("Nodes", "ALL")
	case p.has(partition.FlagReplace, partition.FlagReplaceDown):
		add("NodeCnt", r["nodecnt"])
	default:
		add("Nodes", r["nodes"])
	}
	if r["coreids"] != "" {
		add("CoreCnt", r["corecnt"])
		for item := range strings.SplitSeq(r["tres"], ",") {
			if strings.HasPrefix(item, "gres/") {
				add("TRES", item)
			}
		}
	}
	p.flags = slices.DeleteFunc(p.flags, func(f string) bool { return f == flagSpecNodes || f == flagAllNodes })
	return p, nil
}

func (p *reservationPlan) has(flags ...string) bool {
	return slices.ContainsFunc(flags, func(f string) bool { return slices.Contains(p.flags, f) })
}

func (p *reservationPlan) recurs() bool {
	return p.has(partition.FlagHourly, partition.FlagDaily, partition.FlagWeekday, partition.FlagWeekend, partition.FlagWeekly)
}

func (p *reservationPlan) hasEnded(now time.Time) bool { return p.end <= now.Unix() && !p.recurs() }

// request returns the request that creates the reservation. One that is under way starts now.
func (p *reservationPlan) request(now time.Time) *api.UpdateRequest {
	start, flags := p.start, p.flags
	if start < now.Unix() && p.recurs() {
		flags = append(flags, partition.FlagForceStart)
	} else {
		start = max(start, now.Unix())
	}
	pairs := []api.Pair{{Name: "ReservationName", Value: p.name}, {Name: "StartTime", Value: fmt.Sprint(start)}, {Name: "EndTime", Value: fmt.Sprint(p.end)}}
	if len(flags) > 0 {
		pairs = append(pairs, api.Pair{Name: "Flags", Value: strings.Join(flags, ",")})
	}
	return &api.UpdateRequest{Action: "create", Pairs: append(pairs, p.fields...)}
}

// differences returns the names of the fields in which a reservation of Muster differs from the plan.
func (p *reservationPlan) differences(have *api.ReservationRecord, now time.Time) []string {
	var licenses []string
	for _, l := range have.Licenses {
		licenses = append(licenses, fmt.Sprintf("%s:%d", l.Name, l.Count))
	}
	want := Row{}
	for _, f := range p.fields {
		want[f.Name] = f.Value
	}
	if parsed, err := partition.ParseLicenses(want["Licenses"]); err == nil && slices.Equal(parsed.List, have.Licenses) {
		want["Licenses"] = strings.Join(licenses, ",")
	}
	var names []string
	check := func(name string, same bool) {
		if !same {
			names = append(names, name)
		}
	}
	for name, list := range map[string][]string{
		"Users": have.Users, "Groups": have.Groups, "Accounts": have.Accounts, "QOS": have.QOS, "AllowedPartitions": have.AllowedPartitions, "Licenses": licenses,
	} {
		wanted := strings.FieldsFunc(want[name], func(r rune) bool { return r == ',' })
		check(name, slices.Equal(slices.Sorted(slices.Values(list)), slices.Sorted(slices.Values(wanted))))
	}
	check("Comment", have.Comment == want["Comment"])
	check("Nodes", want["Nodes"] == "ALL" || want["Nodes"] == "" || want["Nodes"] == have.Nodes)
	check("NodeCnt", want["NodeCnt"] == "" || want["NodeCnt"] == fmt.Sprint(have.NodeCount))
	check("CoreCnt", want["CoreCnt"] == "" || want["CoreCnt"] == fmt.Sprint(have.Cores))
	check("Features", have.Features == want["Features"])
	check("PartitionName", want["PartitionName"] == "" || want["PartitionName"] == have.Partition)
	delay, err := slurm.ParseSeconds(cmp.Or(want["MaxStartDelay"], "0"))
	check("MaxStartDelay", err == nil && uint64(delay) == uint64(have.MaxStartDelay))
	flags := strings.Split(partition.FormatReservationFlags(have.Flags, have.PurgeSeconds), ",")
	check("Flags", slices.Equal(chosenFlags(p.flags), chosenFlags(flags)))
	if p.recurs() && p.start < now.Unix() || p.has(partition.FlagTimeFloat) {
		check("Duration", have.End.Unix()-have.Start.Unix() == p.end-p.start)
	} else {
		check("StartTime", max(have.Start.Unix(), now.Unix()) == max(p.start, now.Unix()))
		check("EndTime", have.End.Unix() == p.end)
	}
	slices.Sort(names)
	return names
}

// chosenFlags returns flags in order, without those that only tell how the reservation was created.
func chosenFlags(flags []string) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(flags)), func(f string) bool {
		return f == "" || f == flagSpecNodes || f == flagAllNodes || f == partition.FlagForceStart
	})
}

// eachReservation calls visit for the archive's reservations that have not ended, with Muster's of
// the same name or nil. It returns the names of those that only Muster has.
func (a *archive) eachReservation(c *api.Client, visit func(p *reservationPlan, have *api.ReservationRecord, now time.Time) error) ([]string, error) {
	var list api.ReservationList
	if err := api.MethodReservations.Invoke(c, &api.NameQuery{}, &list); err != nil {
		return nil, err
	}
	for _, r := range a.tables["reservations"] {
		now := time.Now()
		p, err := planReservation(r, a.Time, now)
		if err != nil {
			return nil, err
		}
		var have *api.ReservationRecord
		if at := slices.IndexFunc(list.Reservations, func(r api.ReservationRecord) bool { return r.Name == p.name }); at >= 0 {
			have = &list.Reservations[at]
		}
		if !p.hasEnded(now) {
			if err := visit(p, have, now); err != nil {
				return nil, err
			}
		}
	}
	inSlurm := indexBy(a.tables["reservations"], "reservationname")
	var others []string
	for _, r := range list.Reservations {
		if inSlurm[r.Name] == nil {
			others = append(others, r.Name)
		}
	}
	return others, nil
}
