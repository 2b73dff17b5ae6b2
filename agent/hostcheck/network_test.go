package hostcheck

import (
	"net"
	"slices"
	"testing"

	"muster/api"
)

func TestCheckControllers_AnyAddressWillDo(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	const closed = "127.0.0.1:1"
	unreachable, found := checkControllers(t.Context(), []api.ControllerEndpoint{
		{Name: "c1", Addresses: []string{closed, listener.Addr().String()}},
		{Name: "c2", Addresses: []string{closed}},
	})
	if !slices.Equal(unreachable, []string{"c2"}) || len(found) != 0 {
		t.Errorf("got %q and the problems %v, want only c2", unreachable, found)
	}
}

func TestIsUnanswered(t *testing.T) {
	if isUnanswered(nil) || isUnanswered(&net.DNSError{IsNotFound: true}) || !isUnanswered(&net.DNSError{IsTimeout: true}) {
		t.Error("only a lookup without an answer should count")
	}
}
