package steps

import (
	"testing"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// toSrun is a connection to srun that only takes events.
type toSrun struct {
	pb.Node_StepServer
	events chan *api.StepEvent
}

func (s toSrun) Send(m *pb.StepDown) error {
	e := new(api.StepEvent)
	if err := wire.Decode(m.Event, e); err != nil {
		return err
	}
	s.events <- e
	return nil
}

// A task that writes more than is kept while its srun is away waits, and keeps neither the
// node from saying something nor srun from coming back: then all arrives, each once and in order.
func TestALineThatIsFullTakesItsSrunBack(t *testing.T) {
	const events = 100
	l := newLine(0)
	defer l.close()
	go func() {
		for range events {
			l.awaitRoom()
			l.send(&api.StepEvent{Output: &api.Output{Data: make([]byte, keptBytes/20)}})
		}
	}()
	full := func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.bytes > keptBytes
	}
	for deadline := time.Now().Add(20 * time.Second); !full(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the line does not fill up")
		}
	}
	said := make(chan struct{})
	go func() {
		defer close(said)
		l.send(&api.StepEvent{Ending: true})
	}()
	select {
	case <-said:
	case <-time.After(20 * time.Second):
		t.Fatal("the node waits to say that the step ends")
	}
	s := toSrun{events: make(chan *api.StepEvent, events+1)}
	go l.attach(s, 0)
	for want := uint64(1); want <= events+1; want++ {
		select {
		case e := <-s.events:
			if e.Number != want {
				t.Fatalf("event %d came, want %d", e.Number, want)
			}
			l.confirm(e.Number)
		case <-time.After(20 * time.Second):
			t.Fatalf("event %d does not come", want)
		}
	}
}

// An event that may wait goes with the next one, in order, or by itself; srun gets it once, also
// when it comes back meanwhile.
func TestWhatMayWaitComesInOrderAndOnce(t *testing.T) {
	l := newLine(0)
	defer l.close()
	s := toSrun{events: make(chan *api.StepEvent, 10)}
	next := func(want uint64) {
		t.Helper()
		select {
		case e := <-s.events:
			if e.Number != want {
				t.Fatalf("event %d came, want %d", e.Number, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("event %d does not come", want)
		}
	}
	l.attach(s, 0)
	l.sendLater(&api.StepEvent{Started: &api.TaskStarted{}})
	l.send(&api.StepEvent{Done: true})
	next(1)
	next(2)
	l.sendLater(&api.StepEvent{Started: &api.TaskStarted{}})
	next(3)
	l.sendLater(&api.StepEvent{Started: &api.TaskStarted{}})
	l.attach(s, 3)
	l.send(&api.StepEvent{Done: true})
	next(4)
	next(5)
}
