package steps

import (
	"log/slog"
	"net"
	"path/filepath"
	"testing"

	"muster/noded/shepherd"
	"muster/noded/shepherd/launcher"
)

// countingHost is a Host that sums the CPU time of exited tasks.
type countingHost struct {
	Host
	client *shepherd.Client
	userUS uint64
}

func (c *countingHost) Shepherd() *shepherd.Client  { return c.client }
func (c *countingHost) TaskExited(e *shepherd.Exit) { c.userUS += e.UserUS }

// The shepherd resends exit records after a reconnect; their usage must count only once.
func TestHandleEvent_DuplicateExitCountsOnce(t *testing.T) {
	dir := t.TempDir()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "shepherd.sock")})
	if err != nil {
		t.Fatal(err)
	}
	s, err := launcher.NewServer(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	go s.Serve(t.Context(), l)
	client, _, err := shepherd.Connect(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	node := &countingHost{client: client}
	r := New(Config{}, node)
	k := shepherd.Key{Job: 7, Attempt: 1, Step: 1}
	r.tasks[k] = &task{step: &step{}, events: make(chan *shepherd.Event, 1)}
	for range 2 {
		if !r.HandleEvent(t.Context(), &shepherd.Event{Exited: &shepherd.Exit{Key: k, UserUS: 5}}) {
			t.Fatal("exit event was not handled")
		}
	}
	if node.userUS != 5 {
		t.Errorf("the job's steps used %d us, want 5", node.userUS)
	}
}
