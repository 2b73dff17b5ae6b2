package report

import "muster/health"

// SetFacts replaces the node's facts. A fact that cannot be read keeps its value from earlier in this boot, so that
// a vendor's tool that fails for a while does not make the node violate a required version.
func (r *Reporter) SetFacts(facts health.Facts) {
	facts = facts.Sanitized()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range facts {
		if old := r.state.Facts.Find(facts[i].Name); old != nil && len(facts[i].Values) == 0 {
			facts[i] = *old
		}
	}
	if !facts.Equal(r.state.Facts) {
		r.state.Facts = facts
		r.changed = true
		r.markUnsaved()
	}
}
