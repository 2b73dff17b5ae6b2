package view

import (
	"muster/api"
	v1 "muster/api/v1"
)

// These types define the --json output. Unknown times, durations and ratios are null.
type (
	listJSON struct {
		Incidents []v1.IncidentRecord `json:"incidents"`
		Jobs      []uptimeJSON        `json:"jobs,omitempty"`
	}
	uptimeJSON struct {
		v1.IncidentJob
		Incidents  uint32   `json:"incidents"`
		Elapsed    float64  `json:"elapsed_seconds"`
		Productive *float64 `json:"productive_seconds"`
		ETTR       *float64 `json:"ettr"`
	}
)

// IncidentsJSON returns the document that --json prints.
func IncidentsJSON(list *api.IncidentList) any {
	out := listJSON{Incidents: []v1.IncidentRecord{}}
	zone := zoneOf(list)
	for i := range list.Incidents {
		out.Incidents = append(out.Incidents, v1.NewIncidentRecord(&list.Incidents[i], zone))
	}
	for _, u := range list.Jobs {
		entry := uptimeJSON{
			IncidentJob: v1.NewIncidentJob(u.Job, u.ArrayID, u.Task), Incidents: u.Incidents,
			Elapsed: float64(u.Elapsed) / 1000,
		}
		if ratio, ok := u.ETTR(); ok {
			entry.ETTR = &ratio
			entry.Productive = new(float64(u.Productive) / 1000)
		}
		out.Jobs = append(out.Jobs, entry)
	}
	return &out
}
