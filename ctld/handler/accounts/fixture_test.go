package accounts

import (
	"testing"

	"muster/ctld/handler/admit"
	"muster/test/framework/handlertest"
)

func newCore(t testing.TB) *handlertest.Core { return handlertest.New(t, Methods(), admit.Methods()) }

// newAccountingCore returns a controller that enforces accounting, with alice in account phys and
// bob in bio.
func newAccountingCore(t testing.TB) *handlertest.Core {
	t.Helper()
	c := newCore(t)
	c.EnforceAccounts(t)
	return c
}
