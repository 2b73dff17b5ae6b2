package steps

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"muster/api"
)

// Unconsumed input stays available for resending, and the buffer's size is bounded by the input
// window.
func TestInputBuffer_KeepsUnconsumedInput(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var in inputBuffer
	var all []byte
	for range 2000 {
		piece := make([]byte, r.IntN(32<<10))
		for i := range piece {
			piece[i] = byte(r.Uint32())
		}
		in.add(piece)
		all = append(all, piece...)
		for len(in.data) > api.InputWindow {
			in.drop(in.offset + uint64(r.IntN(len(in.data)+1)))
		}
		if !bytes.Equal(in.data, all[in.offset:]) {
			t.Fatalf("after %d bytes, the buffer does not match the input from offset %d", len(all), in.offset)
		}
	}
	if cap(in.backing) > 3*api.InputWindow {
		t.Errorf("buffer capacity is %d bytes for at most %d in flight", cap(in.backing), api.InputWindow+32<<10)
	}
}

// A step that reads a lot and writes nothing must not fill its node's event buffer, or its first
// output would block forever.
func TestIsAckDue_CountsInputProgress(t *testing.T) {
	b := resumeState{unacked: make([]int, 1)}
	for n := uint64(1); !b.isAckDue(&api.StepEvent{Seq: n, InputConsumed: n}); n++ {
		if n > api.OutputAckBytes/16 {
			t.Fatalf("%d events were not acknowledged", n)
		}
	}
}
