// Package panics confines a panic to the unit of work that raised it, so that one bad request or
// job does not stop a daemon.
package panics

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
)

// An Error describes a recovered panic. Its message leaves out the panic's value, which may hold
// another user's data, so it can be returned to a client.
type Error struct {
	Unit  string // the kind of work that panicked, such as "scheduling cycle"
	Value any    // the argument of panic
}

// Error implements the error interface.
func (e *Error) Error() string {
	return fmt.Sprintf("internal error in %s; the daemon's log has the stack trace, please report it", e.Unit)
}

// A Guard recovers, logs and counts panics. A daemon shares one Guard among all its goroutines.
//
// Recovering does not undo the work that was done before the panic. Guarded code must release its
// locks with defer, and the caller must discard any cache that the code was modifying.
type Guard struct {
	log   *slog.Logger
	count atomic.Uint64
}

// NewGuard returns a Guard that logs to log.
func NewGuard(log *slog.Logger) *Guard {
	return &Guard{log: log}
}

// Run calls f and returns its error. If f panics, Run logs the stack together with unit and attrs,
// which are slog key-value pairs, and returns an *Error.
func (g *Guard) Run(unit string, f func() error, attrs ...any) (err error) {
	defer func() {
		value := recover()
		if value == nil {
			return
		}
		count := g.count.Add(1)
		g.log.With(attrs...).Error("recovered from a panic", "unit", unit, "panic", value, "count", count, "stack", string(debug.Stack()))
		err = &Error{Unit: unit, Value: value}
	}()
	return f()
}

// Count returns the number of panics that g has recovered.
func (g *Guard) Count() uint64 {
	return g.count.Load()
}
