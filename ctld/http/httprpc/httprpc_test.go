package httprpc

import (
	"context"
	"errors"
	"testing"

	"muster/api"
	"muster/ctld/flowcontrol"
)

func TestDo_ChargesLargeCallsBeforeSendingThem(t *testing.T) {
	memory := flowcontrol.NewMemory(func() (int, int) { return 0, 0 })
	caller := api.Caller{UID: 1000, User: "alice"}
	sent := 0
	transport := func(context.Context, api.Caller, *api.Call, func([]byte) error) (*api.End, error) {
		sent++
		return &api.End{}, nil
	}
	call := &api.Call{Body: make([]byte, 4<<20)}
	const requests = 20
	var err error
	for i := 0; i < requests && err == nil; i++ {
		client := &Client{Caller: caller, Transport: transport, Memory: memory.Open(&caller)}
		defer client.Memory.Close()
		_, err = client.Do(t.Context(), call, nil)
	}
	if busy, ok := errors.AsType[*api.Error](err); !ok || busy.Kind != api.ErrBusy || sent == 0 {
		t.Errorf("%d of %d calls were sent, and the last error is %v; want ErrBusy once the user's share is used", sent, requests, err)
	}
}
