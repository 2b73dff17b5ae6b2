package liveness

import (
	"slices"
	"time"

	"muster/job"
)

// returnPause ends an outage from which no further node has returned for that long. It exceeds a node's wait for one controller.
const returnPause = 6 * time.Second

// returns remembers the nodes that are coming back from an outage. They count toward it until it ends, or the last nodes to
// reconnect would be taken for isolated failures.
type returns struct {
	silences map[job.NodeID]time.Duration // of the nodes that have missed a heartbeat, when they were last seen silent
	recent   []nodeReturn                 // oldest first
}

type nodeReturn struct {
	at      time.Time
	silence time.Duration
}

// observe notes the silence of a node, which counts if it exceeds usual.
func (r *returns) observe(id job.NodeID, silence, usual time.Duration, now time.Time) {
	if earlier := r.silences[id]; silence < earlier {
		r.recent = append(r.recent, nodeReturn{now, earlier})
		delete(r.silences, id)
	}
	if silence > usual {
		r.silences[id] = silence
	}
}

// current returns for how long each node of an outage that has not ended was silent.
func (r *returns) current(now time.Time) []time.Duration {
	if len(r.recent) > 0 && now.Sub(r.recent[len(r.recent)-1].at) > returnPause {
		r.recent = nil
	}
	r.recent = slices.DeleteFunc(r.recent, func(n nodeReturn) bool { return now.Sub(n.at) > massOutageWindow })
	var silences []time.Duration
	for _, n := range r.recent {
		silences = append(silences, n.silence)
	}
	return silences
}
