package service_test

import (
	"context"
	"errors"
	"testing"

	"muster/ctld/service"
)

func TestOneAtATime_WaitsForEarlierCall(t *testing.T) {
	entered, release, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	handle := service.OneAtATime(func(_ context.Context, _ service.Core, _ *service.Request, blocks bool) (string, error) {
		if blocks {
			close(entered)
			<-release
		}
		return "handled", nil
	})
	go func() {
		defer close(done)
		handle(t.Context(), nil, nil, true)
	}()
	<-entered
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if reply, err := handle(canceled, nil, nil, false); !errors.Is(err, context.Canceled) {
		t.Errorf("a concurrent call returned %q, %v; want it to wait", reply, err)
	}
	close(release)
	<-done
	if reply, err := handle(t.Context(), nil, nil, false); reply != "handled" {
		t.Errorf("a later call returned %q, %v", reply, err)
	}
}
