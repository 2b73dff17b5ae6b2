package steps

import (
	"maps"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/setof"
)

// srun looks at a launch or a fence every waitCheckInterval, and names the missing nodes once none has arrived for
// waitNoticeDelay.
const (
	waitCheckInterval = time.Second
	waitNoticeDelay   = 10 * time.Second
)

// stall is the state of an incomplete launch or fence. The zero value means that there is none.
type stall struct {
	fence string // "" for the launch
	nodes string // hostlist of the missing nodes
}

// watchWaits tells the user, and through the nodes muster why, which of the step's nodes hold up the others, until stop
// is called.
func (s *stepRunner) watchWaits() (stop func()) {
	s.wait.Store(&api.StepWait{})
	if s.app == nil || s.app.nodes < 2 {
		return func() {}
	}
	done := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		var last stall
		var since time.Time
		for {
			select {
			case <-done:
				return
			case <-time.After(waitCheckInterval):
			}
			switch current := s.app.findStall(s); {
			case current != last:
				last = current
				since = time.Now()
				if s.wait.Swap(&api.StepWait{}).Nodes != "" {
					s.sendWait()
				}
			case current.nodes != "" && s.wait.Load().Nodes == "" && time.Since(since) >= waitNoticeDelay:
				s.wait.Store(&api.StepWait{Nodes: english.Truncate(current.nodes, api.MaxWaitBytes), IsFence: current.fence != ""})
				s.sendWait()
				s.cmd.infof("%s is %s", s.label(), s.wait.Load())
			}
		}
	})
	return func() {
		close(done)
		watcher.Wait()
	}
}

// sendWait sends the latest wait to the given nodes, or to all.
func (s *stepRunner) sendWait(to ...api.Destination) {
	s.sendMu.Lock() // before the wait is loaded, so that an older one cannot overtake it
	defer s.sendMu.Unlock()
	s.stream.Send(&api.StepInput{Wait: s.wait.Load()}, to...) // repeated after a reconnection
}

// nodeLaunched records that a node of the api.World has started a task, or never will.
func (app *application) nodeLaunched(node uint32) {
	app.mu.Lock()
	defer app.mu.Unlock()
	app.launched[node] = true
}

// findStall returns the nodes of s for which other nodes wait, in the launch or else in the oldest fence that lacks any.
func (app *application) findStall(s *stepRunner) stall {
	app.mu.Lock()
	defer app.mu.Unlock()
	if len(app.launched) == 0 || s.terminating.Load() || s.abortReported.Load() {
		return stall{}
	}
	if nodes := s.missingNodes(nil, app.launched); nodes != "" {
		return stall{nodes: nodes}
	}
	byAge := func(a, b *pendingFence) int { return a.began.Compare(b.began) }
	for _, f := range slices.SortedFunc(maps.Values(app.fences), byAge) {
		if nodes := s.missingNodes(f.merged.Recipients, f.arrived); nodes != "" {
			return stall{f.merged.Name, nodes}
		}
	}
	return stall{}
}

// missingNodes returns the hostlist of the step's nodes that are expected and have not arrived. Both hold indexes into
// the api.World, and expected is empty for all nodes.
func (s *stepRunner) missingNodes(expected []uint32, arrived map[uint32]bool) string {
	isExpected := setof.List(expected)
	var names []string
	for i := range s.grant.Nodes {
		if node := s.start.NodeOffset + uint32(i); !arrived[node] && (len(expected) == 0 || isExpected[node]) {
			names = append(names, s.grant.Nodes[i].Name)
		}
	}
	return hostlist.Compress(names)
}
