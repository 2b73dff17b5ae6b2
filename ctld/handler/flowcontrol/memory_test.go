package flowcontrol

import (
	"testing"

	"muster/api"
)

func TestMemory_DelegateCannotLockOutOthers(t *testing.T) {
	for name, caller := range map[string]api.Caller{
		"portal":            {Host: "portal/ood", Unprivileged: true},
		"privileged portal": {Host: "portal/ood"},
		"compute node":      {Host: "n1", Unprivileged: true},
	} {
		m := NewMemory(func() int { return 0 })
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
