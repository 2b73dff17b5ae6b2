package sched

import "muster/job"

// wakeAt notes a time at which the clock alone changes what may start.
func (f *finder) wakeAt(t job.Time) {
	if t > f.now && (f.wake == 0 || t < f.wake) {
		f.wake = t
	}
}

// nextWake is Plan.Wake, once all jobs were looked at.
func (f *finder) nextWake() job.Time {
	for _, r := range f.view.Reservations {
		f.wakeAt(r.Start)
		f.wakeAt(r.End)
	}
	return f.wake
}
