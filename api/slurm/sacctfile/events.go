package sacctfile

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/job"
)

// IsEvents tells whether a first line is one of sacctmgr show event.
func IsEvents(head string) bool {
	names := strings.Split(strings.ToLower(strings.TrimSpace(head)), "|")
	return slices.Contains(names, "nodename") && slices.Contains(names, "timestart")
}

// Events reads what sacctmgr --parsable2 show event printed: when nodes were down or drained.
// With a column TRES it also says what else was in service, from the lines about the whole
// cluster; the last of these, which has no end, counts until a moment. Nodes that are still
// out of service are left out; lasting is how many.
func Events(r io.Reader, zone *time.Location, until job.Time) (list []api.UseEvent, lasting int, err error) {
	t := &Table{delimiter: "|", columns: map[string]int{}, zone: zone}
	changes := map[job.Time]map[string]int64{}
	change := func(at job.Time, has []api.UseAmount, sign int64) {
		if changes[at] == nil {
			changes[at] = map[string]int64{}
		}
		for _, a := range has {
			changes[at][a.Name] += sign * int64(a.Seconds)
		}
	}
	cluster := ""
	in := bufio.NewScanner(r)
	for number := 1; in.Scan(); number++ {
		if number == 1 {
			for i, name := range strings.Split(strings.ToLower(in.Text()), t.delimiter) {
				t.columns[name] = i
				t.count++
			}
			continue
		}
		e, err := t.event(in.Text())
		if err != nil {
			return nil, 0, fmt.Errorf("line %d: %w", number, err)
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
			lasting++
			e.To = until
		default:
			list = append(list, *e)
		}
		if e.From < e.To {
			change(e.From, e.Has, sign)
			change(e.To, e.Has, -sign)
		}
	}
	return append(list, inService(cluster, changes)...), lasting, in.Err()
}

// event reads one line. Of one about the whole cluster the name is empty, and By is the
// cluster's.
func (t *Table) event(line string) (*api.UseEvent, error) {
	r, err := t.row(line)
	if err != nil {
		return nil, err
	}
	e := &api.UseEvent{Name: r.get("nodename"), Reason: r.get("reason"), Kind: "DOWN"}
	if state := r.get("state"); strings.Contains(state, "DRAIN") && !strings.Contains(state, "DOWN") {
		e.Kind = "DRAIN"
	}
	e.By, _, _ = strings.Cut(r.get("user"), "(")
	if e.Name == "" {
		e.By = r.get("cluster")
	}
	if e.From, err = r.moment("timestart"); err != nil {
		return nil, err
	}
	if e.To, err = r.moment("timeend"); err != nil {
		return nil, err
	}
	for item := range strings.SplitSeq(r.get("tres"), ",") {
		name, count, _ := strings.Cut(item, "=")
		var n uint64
		switch name {
		case "", "billing", "energy", "vmem", "pages", "fs/disk":
			continue // no resource of a node
		case "mem":
			n, err = size(count, 20)
		default:
			n, err = strconv.ParseUint(count, 10, 40)
		}
		if err != nil {
			return nil, fmt.Errorf("%q is no list of resources", r.get("tres"))
		}
		e.Has = append(e.Has, api.UseAmount{Name: name, Seconds: n})
	}
	return e, nil
}

// inService gives the stretches in which the same was in service, from what was added and
// taken away at each moment.
func inService(cluster string, changes map[job.Time]map[string]int64) []api.UseEvent {
	var moments []job.Time
	for at := range changes {
		moments = append(moments, at)
	}
	slices.Sort(moments)
	var out []api.UseEvent
	has := map[string]int64{}
	for i, at := range moments {
		for name, n := range changes[at] {
			has[name] += n
		}
		e := api.UseEvent{Kind: "UP", Name: cluster, From: at}
		for name, n := range has {
			if n > 0 {
				e.Has = append(e.Has, api.UseAmount{Name: name, Seconds: uint64(n)})
			}
		}
		if len(e.Has) == 0 || i+1 == len(moments) {
			continue
		}
		slices.SortFunc(e.Has, func(a, b api.UseAmount) int { return strings.Compare(a.Name, b.Name) })
		e.To = moments[i+1]
		out = append(out, e)
	}
	return out
}
