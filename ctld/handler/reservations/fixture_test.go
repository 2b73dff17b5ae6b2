package reservations

import (
	"testing"

	"muster/test/handlertest"
)

func newCore(t testing.TB) *handlertest.Core { return handlertest.New(t, Methods()) }
