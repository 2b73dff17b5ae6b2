package state

// Tick is an empty command that advances state time, so that begin times and dependency delays
// expire and an idle cluster can be told from an outage.
type Tick struct{}

// Kind implements Command.
func (*Tick) Kind() Kind { return KindTick }

// apply does nothing: Machine.advance has already processed everything that is due.
func (*Tick) apply(*Machine) Result { return Result{} }
