package replicas

import (
	"slices"
	"time"

	"muster/job"
	"muster/state"
)

// A service shrinks after its load has been low for three times its startup time, within these bounds.
const (
	minScaleDownDelay = time.Minute
	maxScaleDownDelay = 15 * time.Minute
	// minIdleDelay is the lower bound for the last replica. It outlasts a person's pause between two requests, after
	// which the next replica might have to queue.
	minIdleDelay = 5 * time.Minute
)

// lull is a period in which a service has needed fewer replicas than it has. The zero value is none.
type lull struct {
	since job.Time
	peak  uint32 // the most replicas that it has needed meanwhile
	// wasReady is set once the last replica has been seen ready. The period begins again at that time.
	wasReady bool
}

// scale returns how many replicas a service should have, and the lull to pass to the next call.
func scale(snap *state.Snapshot, v *state.Service, l *load, low lull, now job.Time) (uint32, lull) {
	if len(l.reports) == 0 { // the load is unknown, not zero
		return v.Desired, lull{}
	}
	needed := neededReplicas(v, l)
	if needed >= v.Desired {
		return needed, lull{}
	}
	if low.since == 0 {
		low.since = now
	}
	low.peak = max(low.peak, needed)
	delay := min(max(3*v.Serving().Status.StartupMS.Sub(0), minScaleDownDelay), maxScaleDownDelay)
	if v.Desired == 1 {
		delay = max(delay, minIdleDelay)
		if !low.wasReady && slices.ContainsFunc(snap.Replicas(v), snap.IsRoutable) {
			low = lull{since: now, wasReady: true}
		}
		if !low.wasReady { // a caller who was told to retry must find the replica, however slowly it starts
			delay += v.Current.StartupTimeoutMS.Sub(0)
		}
	}
	if now.Sub(low.since) < delay {
		return v.Desired, low
	}
	if v.Desired > 1 { // the last replica has its own delay
		low.peak = max(low.peak, 1)
	}
	return min(v.Scale.Clamp(low.peak), v.Desired), lull{}
}

// neededReplicas returns how many replicas the load calls for. Requests that wait for the first replica call for only
// that one, because their number reflects its startup time rather than the load.
func neededReplicas(v *state.Service, l *load) uint32 {
	if v.Scale.StartsOnRequest() && !l.wanted[v.Label()] { // any open requests are probes
		return 0
	}
	target := uint64(v.Scale.Target)
	return v.Scale.Clamp(uint32(min(max((l.requests(v.Replicas)+target-1)/target, 1), state.MaxReplicas)))
}
