package steps

import (
	"sync/atomic"
	"testing"
)

// Stopped helpers cannot exhaust the budget, and released messages are returned to it.
func TestBacklog_SharesBudget(t *testing.T) {
	var budget atomic.Int64
	budget.Store(helperBudgetBytes)
	message := make([]byte, 1<<20)
	var stopped []*backlog
	for range 10 {
		q := &backlog{wake: make(chan struct{}, 1), budget: &budget}
		for q.put(message, nil) {
		}
		stopped = append(stopped, q)
	}
	if n := len(stopped[0].list); n < 100 {
		t.Errorf("first backlog accepted %d MiB, want at least 100", n)
	}
	next := &backlog{wake: make(chan struct{}, 1), budget: &budget}
	for n := range 8 {
		if !next.put(message, nil) {
			t.Fatalf("with ten stopped helpers a new one got only %d MiB", n)
		}
	}
	for next.take() != nil {
		budget.Add(int64(len(message)))
	}
	for _, q := range stopped {
		q.drop()
	}
	if !stopped[0].put(message, nil) || budget.Load() != helperBudgetBytes {
		t.Errorf("%d bytes were not returned to the budget", helperBudgetBytes-budget.Load())
	}
}
