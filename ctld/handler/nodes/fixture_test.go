package nodes

import (
	"testing"

	"muster/ctld/handler/admit"
	"muster/test/framework/handlertest"
)

func newCore(t testing.TB) *handlertest.Core { return handlertest.New(t, Methods(), admit.Methods()) }
