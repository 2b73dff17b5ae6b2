package sacctfile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/job"
)

// ParseEvents parses the rows of sacctmgr show event, each keyed by the lower-case names of its
// format, and returns the intervals during which nodes were down or drained. Times must be Unix
// seconds or in UTC.
//
// If there is a TRES column, it also returns the resources that were in service over time, derived
// from the cluster-wide events. The last of those has no end time and is closed at until. Nodes
// that are still out of service are returned in ongoing instead.
func ParseEvents(rows []map[string]string, until job.Time) (list, ongoing []api.UsageEvent, err error) {
	changes := map[job.Time]map[string]int64{}
	change := func(at job.Time, has []api.UsageAmount, sign int64) {
		if changes[at] == nil {
			changes[at] = map[string]int64{}
		}
		for _, a := range has {
			changes[at][a.Name] += sign * int64(a.Seconds)
		}
	}
	cluster := ""
	for i, fields := range rows {
		e, err := parseEvent(fields)
		if err != nil {
			return nil, nil, fmt.Errorf("event %d: %w", i+1, err)
		}
		sign := int64(-1)
		switch {
		case e.Name == "":
			cluster = e.By
			sign = 1
			if e.To == 0 {
				e.To = until
			}
		case e.To == 0:
			ongoing = append(ongoing, *e)
			e.To = until
		case e.From < e.To:
			list = append(list, *e)
		}
		if e.From < e.To {
			change(e.From, e.Resources, sign)
			change(e.To, e.Resources, -sign)
		}
	}
	return append(list, inServiceEvents(cluster, changes)...), ongoing, nil
}

// parseEvent parses one row. For a cluster-wide event, Name is empty and By holds the cluster's
// name.
func parseEvent(fields map[string]string) (e *api.UsageEvent, err error) {
	r := row{Table: &Table{columns: map[string]int{}, zone: time.UTC}}
	for name, value := range fields {
		r.columns[name] = len(r.values)
		r.values = append(r.values, value)
	}
	e = &api.UsageEvent{Name: r.get("nodename"), Reason: r.get("reason"), Kind: "DOWN"}
	if state := r.get("state"); strings.Contains(state, "DRAIN") && !strings.Contains(state, "DOWN") {
		e.Kind = "DRAIN"
	}
	e.By, _, _ = strings.Cut(r.get("user"), "(")
	if e.Name == "" {
		e.By = r.get("cluster")
	}
	if e.From, err = r.parseTime("timestart"); err != nil {
		return nil, err
	}
	if e.To, err = r.parseTime("timeend"); err != nil {
		return nil, err
	}
	for item := range strings.SplitSeq(r.get("tres"), ",") {
		name, count, _ := strings.Cut(item, "=")
		var n uint64
		switch name {
		case "", "billing", "energy", "vmem", "pages", "fs/disk":
			continue // not a node resource
		default:
			n, err = parseCount(count)
		}
		if err != nil {
			return nil, fmt.Errorf("invalid TRES list %q", r.get("tres"))
		}
		e.Resources = append(e.Resources, api.UsageAmount{Name: name, Seconds: n})
	}
	return e, nil
}

// inServiceEvents converts the resource changes at each point in time into UP events, one for each
// interval with constant resources.
func inServiceEvents(cluster string, changes map[job.Time]map[string]int64) []api.UsageEvent {
	var times []job.Time
	for at := range changes {
		times = append(times, at)
	}
	slices.Sort(times)
	var out []api.UsageEvent
	has := map[string]int64{}
	for i, at := range times {
		for name, n := range changes[at] {
			has[name] += n
		}
		e := api.UsageEvent{Kind: "UP", Name: cluster, From: at}
		for name, n := range has {
			if n > 0 {
				e.Resources = append(e.Resources, api.UsageAmount{Name: name, Seconds: uint64(n)})
			}
		}
		if len(e.Resources) == 0 || i+1 == len(times) {
			continue
		}
		slices.SortFunc(e.Resources, func(a, b api.UsageAmount) int { return strings.Compare(a.Name, b.Name) })
		e.To = times[i+1]
		out = append(out, e)
	}
	return out
}
