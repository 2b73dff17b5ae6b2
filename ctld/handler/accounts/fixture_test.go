package accounts

import (
	"testing"

	"muster/ctld/handler/admit"
	"muster/test/handlertest"
)

func newCore(t testing.TB) *handlertest.Core { return handlertest.New(t, Methods(), admit.Methods()) }

// accountCore enforces accounts: alice is in phys, bob in bio.
func accountCore(t testing.TB) *handlertest.Core {
	t.Helper()
	c := newCore(t)
	c.EnforceAccounts(t)
	return c
}
