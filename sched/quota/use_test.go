package quota

import "muster/accounting"

// AddUse adds plain counts to a job.
func (l *Ledger) AddUse(j *Job, use *accounting.InUse) {
	for _, r := range l.resources {
		others := use.Get(r.name)
		for i := 1; i < len(r.types); i++ {
			n := use.Get(r.tres(i))
			r.hold(j, i, n)
			others = excess(others, n)
		}
		r.hold(j, 0, others)
	}
}
