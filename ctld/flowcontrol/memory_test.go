package flowcontrol

import (
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
)

func TestMemory_DelegateCannotLockOutOthers(t *testing.T) {
	for name, caller := range map[string]api.Caller{
		"portal":            {Host: "portal/ood", Authority: api.AuthorityUser},
		"privileged portal": {Host: "portal/ood"},
		"compute node":      {Host: "n1", Authority: api.AuthorityUser},
	} {
		m := NewMemory(func() (int, int) { return 0, 0 })
		for caller.UID = 1000; caller.UID < 1100; caller.UID++ {
			for bytes := BaseCapacity; bytes > 0; bytes /= 2 {
				_ = m.Open(&caller).Charge(bytes) // takes all that it can get
			}
		}
		if err := m.Open(&api.Caller{UID: 1000, Host: "login"}).Charge(BaseCapacity / 8); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAwaitRead_QueuesOnlyTheSameBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMemory(func() (int, int) { return 0, 0 })
		onNode := &api.Caller{UID: 1, Host: "n1", Authority: api.AuthorityUser}
		var done func()
		admits := func(caller *api.Caller) bool {
			_, err := m.AwaitRead(t.Context(), caller)
			return err == nil
		}
		for range maxReads {
			done, _ = m.AwaitRead(t.Context(), onNode)
		}
		if admits(&api.Caller{UID: 1, Host: "n2", Authority: api.AuthorityUser}) {
			t.Error("admitted a read over the limit")
		}
		if !admits(&api.Caller{UID: 1, Host: "login"}) || !admits(&api.Caller{UID: 2, Host: "n1", Authority: api.AuthorityUser}) {
			t.Error("a node keeps out the user's own reads, or another user's")
		}
		time.AfterFunc(time.Second, done)
		if !admits(onNode) {
			t.Error("a read did not wait for its turn")
		}
	})
}
