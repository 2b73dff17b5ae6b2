package launcher

import (
	"path/filepath"
	"sync"
	"testing"
	"time"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// Hanging launches do not block those queued right behind them.
func TestThreadPool_HangingLaunchesDoNotBlock(t *testing.T) {
	p := &threadPool{}
	release := make(chan struct{})
	var hanging, others sync.WaitGroup
	for range 3 {
		hanging.Add(1)
		if err := submit(p, func(*thread) {
			<-release
			hanging.Done()
		}); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			others.Add(1)
			if err := submit(p, func(*thread) { others.Done() }); err != nil {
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
	p := &threadPool{}
	var all sync.WaitGroup
	used := map[*thread]int{} // guarded by p.mu
	all.Add(21)
	note := func(t *thread) {
		p.mu.Lock()
		used[t]++
		p.mu.Unlock()
		all.Done()
	}
	if err := submit(p, func(t *thread) {
		for range 20 {
			if err := submit(p, note); err != nil {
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
	p := &threadPool{live: maxThreads}
	if err := submit(p, func(*thread) {}); err == nil {
		t.Error("run succeeded at maxThreads, want an error")
	}
}

func submit(p *threadPool, run func(*thread)) error { return p.submit(&work{run: run}) }

// admittedWork returns the work that has or is about to get a thread, and the work that waits.
func (p *threadPool) admittedWork() (admitted, waiting int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, u := range p.users {
		admitted += u.admitted
		waiting += len(u.waiting)
	}
	return admitted, waiting
}

// Tasks that block opening a FIFO get only their job's share of the threads, and return them when
// they are aborted.
func TestLaunch_HangingTasksHaveShareAndAreInterrupted(t *testing.T) {
	var pool *threadPool
	c, dir := serve(t, func(s *Server) { pool = s.threads })
	fifo := filepath.Join(dir, "fifo")
	if err := unix.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	const tasks = shepherd.MaxJobThreads + 10
	for rank := range uint32(tasks) {
		s := newSpec(dir, 1, "true")
		s.Key = shepherd.Key{Job: 1, Step: 1, Task: rank}
		s.Stdout = fifo
		c.Launch(s)
	}
	c.Launch(newSpec(dir, 2, "true"))
	waitExit(t, c, 2)
	if _, waiting := pool.admittedWork(); waiting != tasks-shepherd.MaxJobThreads {
		t.Errorf("%d launches wait, want %d", waiting, tasks-shepherd.MaxJobThreads)
	}
	for rank := range uint32(tasks) {
		c.Signal(&shepherd.Signal{Key: shepherd.Key{Job: 1, Step: 1, Task: rank}, Number: uint32(unix.SIGKILL)})
	}
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		admitted, waiting := pool.admittedWork()
		if admitted+waiting == 0 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%d aborted launches still have a thread and %d wait", admitted, waiting)
		}
	}
}

func TestUserShare_HasRoom(t *testing.T) {
	busy, other := shepherd.Key{Job: 1}, shepherd.Key{Job: 2}
	u := &userShare{admitted: maxUserParallelThreads, jobs: map[shepherd.Key]int{busy: 1}}
	if u.hasRoom(busy) || !u.hasRoom(other) {
		t.Error("a user with many hanging launches must get exactly one thread per job")
	}
	u.admitted = maxUserThreads
	if u.hasRoom(other) {
		t.Error("a user at the limit got another thread")
	}
}
