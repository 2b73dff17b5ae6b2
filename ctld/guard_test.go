package ctld

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/ctld/service"
	"muster/internal/panics"
)

func TestHandlerPanic_FailsOnlyItsRequest(t *testing.T) {
	t.Parallel()
	tc := newTestCluster(t, 1)
	c, listener, err := open(tc.config("c1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{api.MethodCancel.Name, api.MethodNodes.Name} {
		m := c.methods[name]
		m.Handle = func(context.Context, service.Core, *service.Request) error { panic("secret") }
		c.methods[name] = m
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &runningController{Controller: c, stop: cancel, done: make(chan error, 1)}
	go func() { r.done <- c.run(ctx, listener) }()
	tc.running["c1"] = r
	tc.waitLeader()

	// There are more panics than flow-control slots, and the second host turns the limit on.
	clients := []pb.ControllerClient{tc.client(identity.Login, "login1", "c1"), tc.client(identity.Login, "login2", "c1")}
	for i := range 40 {
		method := []string{api.MethodCancel.Name, api.MethodNodes.Name}[i/20]
		_, end := call(t, clients[i%2], alice, api.Call{Method: method}, nil)
		if end.Err == nil || end.Err.Kind != api.ErrInternal || strings.Contains(end.Err.Text, "secret") {
			t.Fatalf("call %d: got %v, want an internal error without the panic's value", i, end.Err)
		}
	}
	submit, body := newSubmit(1)
	if _, end := call(t, clients[0], alice, submit, body); end.Err != nil {
		t.Errorf("submit after the panics: %v", end.Err)
	}

	token := userToken(t, clients[0], alice)
	get := func(path string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "https://c1"+path, nil)
		r.Header.Set("X-SLURM-USER-TOKEN", token)
		c.webHandler().ServeHTTP(w, r)
		return w
	}
	if code := get("/slurm/v0.0.45/nodes").Code; code != http.StatusInternalServerError {
		t.Errorf("REST API: got status %d, want 500", code)
	}
	if metrics := get("/metrics").Body.String(); !strings.Contains(metrics, "muster_panics_total 41\n") {
		t.Errorf("want 41 panics in the metrics:\n%s", metrics)
	}
}

// panickingReceiver panics on every message.
type panickingReceiver struct{}

func (panickingReceiver) Receive(*pb.FromNode) { panic("receive") }
func (panickingReceiver) Close()               {}

func TestGuardAttach(t *testing.T) {
	t.Parallel()
	guard := panics.NewGuard(slog.New(slog.DiscardHandler))
	attach := guardAttach(guard, func(hello *pb.Hello, _ nodeconn.Outbox) nodeconn.Receiver {
		if hello.Name == "bad" {
			panic("attach")
		}
		return panickingReceiver{}
	})
	for name, wantClosed := range map[string]bool{"good": false, "bad": true} {
		out := nodeconn.NewMailbox()
		receiver := attach(&pb.Hello{Name: name}, out)
		receiver.Receive(&pb.FromNode{})
		receiver.Close()
		if _, err := out.Take(); (err != nil) != wantClosed {
			t.Errorf("node %s: stream error %v, want it closed: %t", name, err, wantClosed)
		}
	}
	if guard.Count() != 2 {
		t.Errorf("got %d panics, want 2", guard.Count())
	}
}
