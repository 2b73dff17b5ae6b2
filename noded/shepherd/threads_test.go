package shepherd

import (
	"sync"
	"testing"
)

// Hanging launches do not block those queued right behind them.
func TestThreadPool_HangingLaunchesDoNotBlock(t *testing.T) {
	p := &threadPool{limits: newInheritedLimits()}
	release := make(chan struct{})
	var hanging, others sync.WaitGroup
	for range 3 {
		hanging.Add(1)
		if err := p.run(func(*thread) {
			<-release
			hanging.Done()
		}); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			others.Add(1)
			if err := p.run(func(*thread) { others.Done() }); err != nil {
				t.Fatal(err)
			}
		}
	}
	others.Wait()
	close(release)
	hanging.Wait()
}

// Launches that arrive while another is in progress run on the same thread.
func TestThreadPool_ReusesThread(t *testing.T) {
	p := &threadPool{limits: newInheritedLimits()}
	var all sync.WaitGroup
	used := map[*thread]int{} // guarded by p.mu
	all.Add(21)
	note := func(t *thread) {
		p.mu.Lock()
		used[t]++
		p.mu.Unlock()
		all.Done()
	}
	if err := p.run(func(t *thread) {
		for range 20 {
			if err := p.run(note); err != nil {
				panic(err)
			}
		}
		note(t)
	}); err != nil {
		t.Fatal(err)
	}
	all.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	busiest := 0
	for _, n := range used {
		busiest = max(busiest, n)
	}
	// A slow machine may need extra threads, but not one per launch.
	if len(used) > 10 || busiest < 2 {
		t.Errorf("21 launches used %d threads; the busiest ran %d", len(used), busiest)
	}
}

func TestThreadPool_RejectsWhenFull(t *testing.T) {
	p := &threadPool{live: maxThreads, limits: newInheritedLimits()}
	if err := p.run(func(*thread) {}); err == nil {
		t.Error("run succeeded at maxThreads, want an error")
	}
}
