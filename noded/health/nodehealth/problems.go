// Package nodehealth decides whether a node may get jobs. Problems holds the reasons for which it refuses
// all jobs, a Prober tells whether it is ready and whether a failed launch is its fault, and Checks connects the health
// checks, the site's programs and the preflight check to the health report.
package nodehealth

import (
	"log/slog"
	"maps"
	"slices"
	"strings"

	"muster/noded/link"
)

// Component is a part of the node that can have a problem.
type Component string

// The components.
const (
	Space    Component = "space"
	Launch   Component = "launch"
	Site     Component = "site" // see Readiness
	Journal  Component = "journal"
	Disk     Component = "disk" // see DiskWatch
	CPUs     Component = "cpus"
	Devices  Component = "devices"
	Settings Component = "settings"
)

// Problems holds the reasons why a node must not get jobs. It is owned by the event loop.
type Problems struct {
	OnChange func() // a component has changed between healthy and faulty
	Log      *slog.Logger

	reasons map[Component]string
}

// Record takes the node out of service if the check of a component failed, and otherwise clears that
// component's problem. The first error stays until then, except for Site, whose list of what is missing shrinks.
func (p *Problems) Record(c Component, err error) {
	reason := ""
	if err != nil {
		reason = strings.ReplaceAll(link.Truncate(err.Error()), "\n", "; ")
	}
	switch {
	case reason == p.reasons[c], c != Site && p.Has(c) && err != nil:
		return
	case err == nil:
		delete(p.reasons, c)
		p.Log.Info("node fault has cleared", "component", c)
	default:
		if p.reasons == nil {
			p.reasons = map[Component]string{}
		}
		p.reasons[c] = reason
		p.Log.Error("node fault; not accepting jobs", "component", c, "err", err)
	}
	p.OnChange()
}

// Has reports whether a component has a problem.
func (p *Problems) Has(c Component) bool { return p.reasons[c] != "" }

// Summary returns the reasons why the node must not get jobs, or "" if it is healthy.
func (p *Problems) Summary() string {
	return strings.Join(slices.Compact(slices.Sorted(maps.Values(p.reasons))), "; ")
}
