package replicas

import (
	"testing"
	"time"

	"muster/state"
)

// request makes the service wanted for a moment.
func (w *world) request() {
	w.wanted = true
	w.run(time.Second)
	w.wanted = false
}

func (w *world) wantIdle(isIdle bool) {
	w.t.Helper()
	if v := w.service(); v.IsIdle() != isIdle || isIdle && len(v.Replicas) > 0 {
		w.t.Fatalf("it wants %d replicas and has the jobs %v; want idle to be %t", v.Desired, v.Replicas, isIdle)
	}
}

// failOver forgets what only the leader knows.
func (w *world) failOver() {
	w.gateways = Gateways{}
	w.since = w.Time
	w.low = lull{}
}

func TestIdleService_StartsOneReplicaAndGivesItBack(t *testing.T) {
	w := newWorld(t, 0, 3)
	w.run(time.Minute)
	w.failOver()
	w.run(time.Minute)
	w.wantSubmitted(0)
	w.request()
	w.failOver()
	w.open = 1 // probes
	w.run(minIdleDelay)
	w.wantReady("good", 0)
	w.run(10 * time.Second)
	w.wantIdle(true)
	w.wantSubmitted(1)
	w.request()
	w.run(5 * time.Second)
	w.wantReady("good", 0)
}

func TestIdleService_GrowsWithLoadAndKeepsLastReplicaLonger(t *testing.T) {
	w := newWorld(t, 0, 3)
	w.wanted = true
	w.open = 100
	w.run(2 * minIdleDelay)
	w.wantReady("good good good", 0)
	w.wanted = false
	w.open = 0
	w.run(minScaleDownDelay + minIdleDelay - 5*time.Second)
	w.wantReady("good", 0)
	w.run(15 * time.Second)
	w.wantIdle(true)
}

func TestIdleService_OutlastsSlowStartup(t *testing.T) {
	w := newWorld(t, 0, 1, func(w *world) { w.startup = 8 * time.Minute })
	slow := template("good")
	slow.StartupTimeoutMS = 900_000
	w.change(state.ChangeService{Template: slow})
	w.request()
	w.run(w.startup + maxScaleDownDelay - time.Minute)
	w.wantReady("good", 0)
	w.run(2 * time.Minute)
	w.wantIdle(true)
}

func TestIdleService_GivesUpOnReplicasThatNobodyAwaits(t *testing.T) {
	for behavior, slots := range map[string]int{"good": 0, "crash": 1, "broken": 1} {
		w := newWorld(t, 0, 1, func(w *world) { w.slots = slots })
		w.change(state.ChangeService{Template: template(behavior)})
		w.wanted = true
		w.run(20 * time.Minute)
		w.wantIdle(false)
		if n := w.Snapshot().NextJobID() - 1; n > 12 {
			t.Errorf("%s: requests caused %d replicas in spite of the backoff", behavior, n)
		}
		w.wanted = false
		w.run(minIdleDelay + time.Minute + 10*time.Second)
		w.wantIdle(true)
	}
}

func TestIdleService_IsNotKeptByItsTimeLimit(t *testing.T) {
	w := newWorld(t, 0, 1, func(w *world) {
		w.limit = 1
		w.slots = 1
	})
	w.request()
	w.run(minIdleDelay + 15*time.Second)
	w.wantIdle(true)
}

func TestStoppedService_IgnoresRequests(t *testing.T) {
	w := newWorld(t, 0, 0)
	w.request()
	w.run(time.Minute)
	w.wantSubmitted(0)
	w.wantIdle(false)
}

func TestIdleService_TriesItsUpdateFirst(t *testing.T) {
	for behavior, want := range map[string]string{"new": "new", "crash": "good"} {
		w := newWorld(t, 0, 1, func(w *world) { w.slots = 1 })
		w.request()
		w.run(minIdleDelay + 15*time.Second)
		w.change(state.ChangeService{Template: template(behavior)})
		w.run(time.Minute)
		w.wantIdle(true)
		w.request()
		w.run(20 * time.Second)
		w.wantReady(want, 0)
	}
}

func TestIdleService_FallsBackWhileItsUpdateIsPending(t *testing.T) {
	w := newWorld(t, 0, 1)
	w.request()
	w.run(minIdleDelay + 15*time.Second)
	w.change(state.ChangeService{Template: template("new")})
	w.slots = 0
	w.request()
	w.run(capacityWait + 2*time.Second)
	if jobs := w.jobs(); len(jobs) != 2 || jobs[0].Request.Name != "new" || jobs[1].Request.Name != "good" {
		t.Errorf("got %d jobs, want one of the new template and then one of the old", len(jobs))
	}
}
