package admit

import (
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/reservations"
	"muster/test/handlertest"
)

func newCore(t testing.TB) *handlertest.Core {
	return handlertest.New(t, Methods(), jobs.Methods(), accounts.Methods(), reservations.Methods())
}

// accountCore enforces accounts: alice is in phys, bob in bio.
func accountCore(t testing.TB) *handlertest.Core {
	t.Helper()
	c := newCore(t)
	c.EnforceAccounts(t)
	return c
}
