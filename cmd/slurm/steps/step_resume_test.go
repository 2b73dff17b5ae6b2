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
		for in.end-in.offset > uint64(len(all)/32) { // the buffer has to grow while its data wraps around
			in.drop(in.offset + r.Uint64N(in.end-in.offset)/8 + 1)
		}
		var kept []byte
		for at := in.offset; at < in.end; at = in.offset + uint64(len(kept)) {
			kept = append(kept, in.dataAt(at)...)
		}
		if !bytes.Equal(kept, all[in.offset:]) {
			t.Fatalf("after %d bytes, the buffer does not match the input from offset %d", len(all), in.offset)
		}
	}
	if inFlight := len(all)/32 + 32<<10; len(in.ring) > 2*inFlight {
		t.Errorf("buffer capacity is %d bytes for at most %d in flight", len(in.ring), inFlight)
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

func TestInputBuffer_SendsEachNodeWhatItLacks(t *testing.T) {
	var got [3]int
	var eofs [3]int
	in := inputBuffer{wideWindow: copyWindow, nodes: []nodeInput{{isReading: true}, {isReading: true}, {}}}
	in.send = func(m *api.StepInput, to ...api.Destination) {
		for _, d := range to {
			got[d.Node] += len(m.Data)
			if m.EOF {
				eofs[d.Node]++
			}
		}
	}
	check := func(when string, wantBytes, wantEOFs [3]int) {
		t.Helper()
		if got != wantBytes || eofs != wantEOFs {
			t.Fatalf("%s: sent %v bytes and %v EOFs, want %v and %v", when, got, eofs, wantBytes, wantEOFs)
		}
	}
	// A window is exceeded by the chunk that fills it.
	const size = (copyWindow/maxInputChunk + 1) * maxInputChunk
	const narrowSize = (api.InputWindow/maxInputChunk + 1) * maxInputChunk
	in.update(&api.StepEvent{Node: 0, Widened: true})
	in.readAhead()
	for in.waitForRoom(0) {
		in.push(make([]byte, maxInputChunk))
	}
	in.update(&api.StepEvent{Node: 0, InputConsumed: size - 5})
	in.push(nil)
	check("node 1 is silent", [3]int{size, narrowSize}, [3]int{1})
	in.update(&api.StepEvent{Node: 1, Widened: true, InputConsumed: maxInputChunk})
	check("node 1 is back", [3]int{size, size}, [3]int{1, 1})
	in.update(&api.StepEvent{Node: 0, Reconnected: true})
	check("node 0 has reconnected", [3]int{size + 5, size}, [3]int{2, 1})
}
