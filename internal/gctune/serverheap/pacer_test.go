package serverheap

import (
	"runtime"
	"runtime/debug"
	"testing"

	"muster/test/framework/poll"
)

func TestPercentFor_DoesNotDoubleTheBudget(t *testing.T) {
	const budget = 200
	for live, want := range map[uint64]int{0: 100, 100: 100, 200: 50, 300: 33, 400: 50, 2000: 90} {
		if got := percentFor(live, budget); got != want {
			t.Errorf("percentFor(%d, %d) = %d, want %d", live, budget, got, want)
		}
	}
}

func TestPacer_FollowsTheHeapUnlessOverridden(t *testing.T) {
	t.Setenv("GOGC", "")
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	p := StartPacer(32 << 20)
	held := make([]byte, 48<<20)
	poll.Until(t, "a lower GOGC", func() bool {
		runtime.GC()
		return readMetric("/gc/gogc:percent") < 50
	})
	p.Override(321) // never restored, so that the pacer leaves the other tests alone
	runtime.GC()
	p.adjust()
	if got := readMetric("/gc/gogc:percent"); got != 321 {
		t.Errorf("GOGC is %d during an override, want 321", got)
	}
	runtime.KeepAlive(held)
}
