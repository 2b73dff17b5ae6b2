package conf

const (
	// heartbeatsPerSecond is the rate of heartbeats from all nodes together that the default interval aims at.
	heartbeatsPerSecond = 2000
	// heartbeatsPerTimeout is how many heartbeats of the default interval fit into a lease, into node_timeout,
	// and into an unresponsive_timeout that is set.
	heartbeatsPerTimeout = 4
	// minUnresponsiveTimeout is the lowest default, in seconds.
	minUnresponsiveTimeout = 4
)

// buildHeartbeats derives heartbeat and unresponsive_timeout if they are unset. They grow with the declared nodes, so
// that the controllers' work does not.
func (b *builder) buildHeartbeats() {
	t := &b.file.Cluster.Timers
	if t.HeartbeatInterval == 0 {
		interval := uint32((len(b.nodes) + heartbeatsPerSecond - 1) / heartbeatsPerSecond)
		interval = min(interval, t.Lease/heartbeatsPerTimeout, t.NodeTimeout/heartbeatsPerTimeout)
		if t.NotRespondingTimeout != 0 {
			interval = min(interval, t.NotRespondingTimeout/heartbeatsPerTimeout)
		}
		t.HeartbeatInterval = max(interval, 1) * 1000
	}
	if t.NotRespondingTimeout == 0 {
		twoHeartbeats := (t.HeartbeatInterval + 499) / 500
		t.NotRespondingTimeout = max(minUnresponsiveTimeout, twoHeartbeats+2)
	}
}
