package admit

import (
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/reservations"
	"muster/test/framework/handlertest"
)

func newCore(t testing.TB) *handlertest.Core {
	return handlertest.New(t, Methods(), jobs.Methods(), accounts.Methods(), reservations.Methods())
}

// newAccountingCore returns a controller that enforces accounting, with alice in account phys and
// bob in bio.
func newAccountingCore(t testing.TB) *handlertest.Core {
	t.Helper()
	c := newCore(t)
	c.EnforceAccounts(t)
	return c
}
