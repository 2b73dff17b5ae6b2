package steps

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"muster/api"
)

// TestInputIsKept: whatever was sent and not taken is there to be sent again, and takes no more room than
// what is under way at most.
func TestInputIsKept(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var in sentInput
	var all []byte
	for range 2000 {
		piece := make([]byte, r.IntN(32<<10))
		for i := range piece {
			piece[i] = byte(r.Uint32())
		}
		in.add(piece)
		all = append(all, piece...)
		for len(in.data) > api.InputWindow {
			in.drop(in.from + uint64(r.IntN(len(in.data)+1)))
		}
		if !bytes.Equal(in.data, all[in.from:]) {
			t.Fatalf("what is kept of %d bytes is not what came after the first %d", len(all), in.from)
		}
	}
	if cap(in.room) > 3*api.InputWindow {
		t.Errorf("%d bytes of room for at most %d", cap(in.room), api.InputWindow+32<<10)
	}
}

// TestProgressOfInputIsConfirmed: a step that reads much and writes nothing must not fill its node's
// buffer of events, or its first output would wait for ever.
func TestProgressOfInputIsConfirmed(t *testing.T) {
	b := resumption{unconfirmed: make([]int, 1)}
	for n := uint64(1); !b.confirmDue(&api.StepEvent{Number: n, Taken: n}); n++ {
		if n > api.ConfirmBytes/16 {
			t.Fatalf("%d events were not confirmed", n)
		}
	}
}
