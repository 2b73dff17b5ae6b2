package service_test

import (
	"testing"

	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/steps"
	"muster/ctld/reservation"
	"muster/test/handlertest"
)

func newCore(t testing.TB) *handlertest.Core {
	return handlertest.New(t, admit.Methods(), jobs.Methods(), steps.Methods(), nodes.Methods(), reservation.Methods())
}
