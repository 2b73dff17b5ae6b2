package flowcontrol

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
)

func TestCPUGate_LimitsEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewCPUGate(1)
		admits := func(uid uint32) bool {
			_, leave, err := g.Enter(t.Context(), &api.Caller{UID: uid}, true)
			if err == nil {
				leave()
				return true
			}
			if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrBusy {
				t.Fatalf("got error %v, want ErrBusy", err)
			}
			return false
		}
		ctx, leave, err := g.Enter(t.Context(), &api.Caller{UID: 1}, false)
		if err != nil {
			t.Fatal(err)
		}
		if admits(1) || !admits(2) {
			t.Error("want only the user who holds the slot to be refused")
		}
		resume := Yield(ctx)
		if !admits(1) {
			t.Error("a waiting request keeps its slot")
		}
		resume()
		if admits(1) {
			t.Error("a resumed request has no slot")
		}
		leave()
		if !admits(1) || len(g.semaphores) != 0 {
			t.Errorf("a finished request left state behind: %v", g.semaphores)
		}
	})
}

func TestCPUGate_LimitsEachDelegate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewCPUGate(1)
		for i, c := range []struct {
			caller api.Caller
			want   bool
		}{
			{api.Caller{UID: 1, Host: "portal/a"}, true},
			{api.Caller{UID: 1, Host: "portal/a"}, false},
			{api.Caller{UID: 2, Host: "portal/a"}, true},
			{api.Caller{UID: 3, Host: "portal/a"}, false},
			{api.Caller{UID: 3, Host: "login"}, true},
			{api.Caller{UID: 4, Host: "login"}, true},
			{api.Caller{UID: 5, Host: "login"}, true},
		} {
			if _, _, err := g.Enter(t.Context(), &c.caller, true); (err == nil) != c.want {
				t.Errorf("request %d: got %v, want admitted=%t", i, err, c.want)
			}
		}
	})
}

func TestCPUGate_QuickRequestsPassSlowOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, slowRequests = 2, 6
		g := NewCPUGate(slots)
		caller := &api.Caller{UID: 1}
		var computing atomic.Int32
		var slow sync.WaitGroup
		for range slowRequests {
			slow.Go(func() {
				ctx, leave, err := g.Enter(t.Context(), caller, false)
				if err != nil {
					t.Error(err)
					return
				}
				defer leave()
				for range 1000 {
					if computing.Add(1) > slots {
						t.Error("more requests compute than there are slots")
					}
					time.Sleep(time.Millisecond)
					computing.Add(-1)
					GiveWay(ctx)
				}
			})
		}
		synctest.Wait()
		start := time.Now()
		ctx, leave, err := g.Enter(t.Context(), caller, false)
		if err != nil {
			t.Fatal(err)
		}
		GiveWay(ctx) // its own slice has only begun
		if waited := time.Since(start); waited > slowRequests/slots*timeSlice {
			t.Errorf("the quick request waited for %v", waited)
		}
		leave()
		slow.Wait()
	})
}
