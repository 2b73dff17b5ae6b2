package health

import (
	"cmp"
	"slices"

	"muster/internal/english"
)

// Bounds that Sanitize enforces in addition to MaxFindings and MaxText.
const (
	maxNameBytes = 64 // in a check's or GRES's name
	maxIndexes   = 64
)

// Sanitize makes a report from an untrusted node safe to store and to print. It truncates lists and
// strings, replaces control characters, and merges active findings with the same key. Of too many
// active findings it keeps the most severe.
func (r *Report) Sanitize() {
	r.Stream = sanitizeText(r.Stream, MaxText)
	r.Facts = r.Facts.Sanitized()
	for i := range r.Active {
		r.Active[i].Sanitize()
	}
	slices.SortStableFunc(r.Active, func(a, b Finding) int { return int(b.Severity) - int(a.Severity) })
	var active []Finding
	for _, f := range r.Active {
		isDuplicate := slices.ContainsFunc(active, func(other Finding) bool { return other.Key() == f.Key() })
		if !isDuplicate && len(active) < MaxFindings {
			active = append(active, f)
		}
	}
	r.Active = active
	r.Events = r.Events[:min(len(r.Events), MaxFindings)]
	for i := range r.Events {
		e := &r.Events[i]
		e.Finding.Sanitize()
		e.BootID = sanitizeText(e.BootID, MaxText)
		e.Count = max(e.Count, 1)
	}
}

// Sanitize makes a finding from an untrusted node safe to store and to print.
func (f *Finding) Sanitize() {
	if !slices.ContainsFunc(responses, func(r Response) bool { return r.Check == f.Check }) {
		// A controller of a newer release may have a row for the check, and would then decide differently from this one.
		f.Summary = cmp.Or(f.Summary, string(f.Check))
		f.Check = ""
	}
	f.Device = sanitizeText(f.Device, MaxText)
	f.GRES = sanitizeText(f.GRES, maxNameBytes)
	f.Serial = sanitizeText(f.Serial, MaxText)
	f.Summary = sanitizeText(f.Summary, MaxText)
	f.Evidence = sanitizeText(f.Evidence, MaxText)
	f.Severity = min(max(f.Severity, SeverityInfo), SeverityBroken)
	if f.GRES == "" || len(f.Indexes) > maxIndexes {
		f.GRES = ""
		f.Indexes = nil
	}
}

// sanitizeText returns at most limit bytes of s as one line of valid UTF-8.
func sanitizeText(s string, limit int) string {
	return english.Printable(english.Clip(s, limit))
}
