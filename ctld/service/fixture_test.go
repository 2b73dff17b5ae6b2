package service_test

import (
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/reservations"
	"muster/ctld/handler/steps"
	"muster/test/framework/handlertest"
)

func newCore(t testing.TB) *handlertest.Core {
	return handlertest.New(t, admit.Methods(), jobs.Methods(), steps.Methods(), nodes.Methods(), reservations.Methods(), accounts.Methods())
}
