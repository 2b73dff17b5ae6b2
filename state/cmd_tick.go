package state

// Tick advances state time, so that begin times and dependency delays expire, and continues the
// work that earlier entries deferred. The leader proposes it while Snapshot.NeedsTick is true, and
// when it is idle, so that an idle cluster can be told from an outage.
type Tick struct{}

// Kind implements Command.
func (*Tick) Kind() Kind { return KindTick }

func (*Tick) apply(m *Machine) Result {
	m.processDeferred()
	m.processDueJobs()
	return Result{}
}
