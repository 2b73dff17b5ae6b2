// Package lifecycle is the state machine of an attempt: its phases, its deadlines, and the recipients of
// its signals. It only decides. It reads no clock and does no I/O; package attempt carries out the actions.
package lifecycle

import (
	"fmt"
	"slices"
)

// Phase is the stage of its life that an attempt has reached on this node.
type Phase uint8

// The phases, in the order in which an attempt can pass through them.
const (
	Preparing    Phase = iota // files and cgroups are being created
	Checking                  // without input: waiting for checks of the snapshot, on this node or another
	Transferring              // waiting for input transfers, on this node or another
	Starting                  // the batch script is on its way to the shepherd, and not yet running
	Running                   // the batch script, its TaskEpilog or the teardown of its hooks is running
	Holding                   // no batch script on this node; resources are held for steps
	Finishing                 // cleanup is in progress
	Released                  // the final report is on its way to the journal
)

// phases holds the name and the possible successors of each phase.
var phases = [...]struct {
	name string
	next []Phase
}{
	Preparing:    {"preparing", []Phase{Checking, Transferring, Starting, Holding, Finishing}},
	Checking:     {"checking", []Phase{Starting, Holding, Finishing}},
	Transferring: {"transferring", []Phase{Starting, Holding, Finishing}},
	Starting:     {"starting", []Phase{Running, Finishing}},
	Running:      {"running", []Phase{Finishing}},
	Holding:      {"holding", []Phase{Finishing}},
	Finishing:    {"finishing", []Phase{Released}},
	Released:     {"released", nil},
}

// String returns the name of the phase.
func (p Phase) String() string { return phases[p].name }

// Advance changes p to next. If the transition is illegal, it returns an error and leaves p unchanged.
func (p *Phase) Advance(next Phase) error {
	if !slices.Contains(phases[*p].next, next) {
		return fmt.Errorf("illegal transition of an attempt from %s to %s", *p, next)
	}
	*p = next
	return nil
}

// IsLaunching reports whether the attempt is not yet known to have started on this node.
func (p Phase) IsLaunching() bool { return p < Running }

// IsWaiting reports whether the attempt is prepared, and waits for this node or another to be ready.
func (p Phase) IsWaiting() bool { return p == Checking || p == Transferring }

// IsLaunched reports whether the attempt is starting or active, so that its time limit applies.
func (p Phase) IsLaunched() bool { return p == Starting || p.IsActive() }

// IsActive reports whether the attempt has started on this node and is not yet finishing.
func (p Phase) IsActive() bool { return p == Running || p == Holding }

// HasEnded reports whether the attempt is finishing or released.
func (p Phase) HasEnded() bool { return p >= Finishing }
