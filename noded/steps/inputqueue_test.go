package steps

import (
	"bytes"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"muster/api"
)

// A full window of one-byte messages does not block the sender, duplicates and gaps are dropped,
// and no task waits for another.
func TestInputQueue(t *testing.T) {
	const begin = 7
	want := bytes.Repeat([]byte("abc"), api.InputWindow/3)
	q := newInputQueue(2, begin, nil)
	for i := range want {
		q.put(&api.StepInput{Data: want[i : i+1], Offset: begin + uint64(i)})
	}
	q.put(&api.StepInput{Data: []byte("after a gap"), Offset: 1 << 30})
	q.put(&api.StepInput{Data: want, Offset: begin, EOF: true})
	for task := range uint32(2) {
		if q.consumed != begin {
			t.Errorf("consumed = %d before task %d has read", q.consumed, task)
		}
		var acked []byte
		for data, from, _ := q.next(task); data != nil; data, from, _ = q.next(task) {
			acked = append(acked, data...)
			q.advance(task, from+uint64(len(data)))
		}
		if !bytes.Equal(acked, want) {
			t.Errorf("task %d: the %d bytes read differ from the %d sent", task, len(acked), len(want))
		}
	}
	if q.consumed != q.end || len(q.blocks) > 1 {
		t.Errorf("%d of %d bytes consumed, %d blocks retained", q.consumed, q.end, len(q.blocks))
	}
}

func TestInputQueue_WideWindowsShareBudget(t *testing.T) {
	var budget atomic.Int64
	budget.Store(api.WideInputWindow)
	a := newInputQueue(1, 0, &budget)
	b := newInputQueue(1, 0, &budget)
	if !a.widen() || b.widen() || !a.widen() {
		t.Fatal("the first queue alone should have the wide window")
	}
	a.close()
	if a.widen() || !b.widen() {
		t.Error("a closed queue should leave the wide window to the next")
	}
}

// Messages of any sizes arrive intact, and leave unused room only in the last block.
func TestInputQueue_KeepsLongMessagesWithoutCopy(t *testing.T) {
	const long = api.InputWindow - 32<<10
	var budget atomic.Int64
	budget.Store(api.WideInputWindow)
	q := newInputQueue(1, 0, &budget)
	q.widen()
	want := make([]byte, 8<<20)
	rand.NewChaCha8([32]byte{}).Read(want)
	sizes := []int{long, 1, long, long, 5000, api.InputWindow, minKeptBytes - 1, 1, minBlockBytes}
	for i := 0; q.end < uint64(len(want)); i++ {
		from := int(q.end) - min(int(q.end), i%3) // a resent message overlaps
		q.put(&api.StepInput{Data: want[from:min(from+sizes[i%len(sizes)], len(want))], Offset: uint64(from)})
	}
	q.put(&api.StepInput{Offset: q.end, EOF: true})
	if &q.blocks[0].data[0] != &want[0] {
		t.Error("a long message was copied")
	}
	for _, b := range q.blocks[:len(q.blocks)-1] {
		if len(b.data) != cap(b.data) {
			t.Errorf("the block at %d uses %d of %d bytes", b.from, len(b.data), cap(b.data))
		}
	}
	var got []byte
	for data, from, _ := q.next(0); data != nil; data, from, _ = q.next(0) {
		data = data[:min(len(data), 50_000)]
		got = append(got, data...)
		q.advance(0, from+uint64(len(data)))
	}
	if !bytes.Equal(got, want) || len(q.blocks) > 1 {
		t.Errorf("the %d bytes read differ from the %d sent, or too many blocks are retained (%d)", len(got), len(want), len(q.blocks))
	}
}
