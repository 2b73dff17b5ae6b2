package steps

import (
	"bytes"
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
