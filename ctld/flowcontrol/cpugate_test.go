package flowcontrol

import (
	"errors"
	"testing"
	"testing/synctest"

	"muster/api"
)

func TestCPUGate_LimitsEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewCPUGate(1)
		admits := func(uid uint32) bool {
			_, leave, err := g.Enter(t.Context(), uid, true)
			if err == nil {
				leave()
				return true
			}
			if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrBusy {
				t.Fatalf("got error %v, want ErrBusy", err)
			}
			return false
		}
		ctx, leave, err := g.Enter(t.Context(), 1, false)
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
		if !admits(1) || len(g.users) != 0 {
			t.Errorf("a finished request left state behind: %v", g.users)
		}
	})
}
