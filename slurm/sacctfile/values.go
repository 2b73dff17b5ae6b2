package sacctfile

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/gres"
	"muster/job"
	"muster/slurm"
)

// parseTime parses the named column as a time. It returns 0 for an event that has not happened.
func (r *row) parseTime(name string) (job.Time, error) {
	text := r.get(name)
	switch text {
	case "", "None", "Unknown", "0":
		return 0, nil
	}
	if s, err := strconv.ParseInt(text, 10, 64); err == nil && s > 0 && s < 1<<40 {
		return job.Time(s * 1000), nil
	}
	t, err := time.ParseInLocation("2006-01-02T15:04:05", text, r.zone)
	if err != nil || t.Unix() <= 0 {
		return 0, fmt.Errorf("invalid %s time %q", name, text)
	}
	return job.NewTime(t), nil
}

// parseMicroseconds parses a duration such as 1-02:03:04, 02:03:04 or 00:01.016 into microseconds.
func parseMicroseconds(text string) (uint64, error) {
	if text == "" {
		return 0, nil
	}
	errInvalid := fmt.Errorf("invalid duration %q", text)
	days, clock, ok := strings.Cut(text, "-")
	if !ok {
		days = "0"
		clock = text
	}
	clock, part, _ := strings.Cut(clock, ".")
	d, err := strconv.ParseUint(days, 10, 20)
	fields := strings.Split(clock, ":")
	if err != nil || len(fields) > 3 || len(part) > 6 {
		return 0, errInvalid
	}
	seconds := uint64(0)
	for _, f := range fields {
		n, err := strconv.ParseUint(f, 10, 20)
		if err != nil {
			return 0, errInvalid
		}
		seconds = seconds*60 + n
	}
	micros, err := strconv.ParseUint((part + "000000")[:6], 10, 20)
	if err != nil {
		return 0, errInvalid
	}
	return (d*86400+seconds)*1_000_000 + micros, nil
}

// parseTRES parses a list such as
// billing=4,cpu=4,gres/gpu=4,gres/gpu:a100=4,license/x=1,mem=2000M,node=2. Resources that are not
// needed, such as burst buffers, are dropped.
func parseTRES(text string) (job.Resources, error) {
	var t job.Resources
	for item := range strings.SplitSeq(text, ",") {
		name, count, ok := strings.Cut(item, "=")
		if item == "" {
			continue
		}
		if name == "mem" {
			mb, err := slurm.ParseSize(count, slurm.Mega)
			if err != nil {
				return t, err
			}
			t.MemoryMB = mb
			continue
		}
		n, err := parseCount(count)
		if !ok || err != nil {
			return t, fmt.Errorf("invalid TRES list %q", text)
		}
		family, kind, _ := strings.Cut(name, "/")
		switch family {
		case "cpu":
			t.CPUs = uint32(min(n, 1<<31))
		case "node":
			t.Nodes = uint32(min(n, 1<<31))
		case "billing":
			t.Billing = n
		case "energy":
			t.Joules = n
		case "license":
			t.Licenses = append(t.Licenses, job.License{Name: kind, Count: uint32(min(n, 1<<31))})
		case "gres":
			device, model, _ := strings.Cut(kind, ":")
			t.GRES = append(t.GRES, gres.Item{Name: device, Type: model, Count: n})
		}
	}
	t.GRES = subtractTyped(t.GRES)
	return t, nil
}

// parseCount parses the count of a TRES. Sizes, as of memory and burst buffers, are returned in MB.
func parseCount(text string) (uint64, error) {
	if n, err := strconv.ParseUint(text, 10, 63); err == nil || text == "" {
		return n, err
	}
	return slurm.ParseSize(text, slurm.Mega)
}

// subtractTyped reduces each untyped GRES count by the typed counts that it includes, and drops it
// if nothing remains.
func subtractTyped(list gres.Spec) gres.Spec {
	typed := map[string]uint64{}
	for _, d := range list {
		if d.Type != "" {
			typed[d.Name] += d.Count
		}
	}
	var out gres.Spec
	for _, d := range list {
		if d.Type == "" {
			if d.Count <= typed[d.Name] {
				continue
			}
			d.Count -= typed[d.Name]
		}
		out = append(out, d)
	}
	return out
}

// parseExitCode parses CODE:SIGNAL.
func parseExitCode(text string) (code uint32, signal uint8, err error) {
	if text == "" {
		return 0, 0, nil
	}
	a, b, _ := strings.Cut(text, ":")
	n, err := strconv.ParseUint(a, 10, 32)
	if err != nil {
		return 0, 0, fmt.Errorf("invalid exit code %q", text)
	}
	s, err := strconv.ParseUint(b, 10, 8)
	if err != nil {
		return 0, 0, fmt.Errorf("invalid exit code %q", text)
	}
	return uint32(n), uint8(s), nil
}
