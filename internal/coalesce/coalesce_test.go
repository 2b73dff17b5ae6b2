package coalesce

import (
	"context"
	"errors"
	"sync"
	"testing"
)

// Callers that arrive during an execution do not get its result, and all share the next one.
func TestDo_SharesNextExecution(t *testing.T) {
	var g Group[int]
	started := make(chan struct{})
	result := make(chan int)
	fn := func() (int, error) {
		started <- struct{}{}
		return <-result, nil
	}
	first := make(chan int)
	go func() {
		n, _ := g.Do(t.Context(), fn)
		first <- n
	}()
	<-started
	const late = 5
	got := make(chan int, late)
	for range late {
		r := g.join()
		go func() {
			<-r.done
			got <- r.value
		}()
	}
	result <- 1
	if n := <-first; n != 1 {
		t.Errorf("the first caller got answer %d", n)
	}
	<-started
	result <- 2
	for range late {
		if n := <-got; n != 2 {
			t.Errorf("a caller that arrived during the first execution got result %d", n)
		}
	}
}

// join registers for the next execution, as Do does before it blocks.
func (g *Group[T]) join() *execution[T] {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next == nil {
		g.next = &execution[T]{done: make(chan struct{})}
	}
	return g.next
}

func TestDo_ReturnsErrors(t *testing.T) {
	var g Group[int]
	failure := errors.New("no answer")
	if _, err := g.Do(t.Context(), func() (int, error) { return 0, failure }); !errors.Is(err, failure) {
		t.Errorf("got %v, want the function's error", err)
	}
	var blocked sync.WaitGroup
	blocked.Add(1)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := g.Do(ctx, func() (int, error) {
		blocked.Wait()
		return 0, nil
	}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	blocked.Done()
}
