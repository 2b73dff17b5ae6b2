package steps

import (
	"bytes"
	"sync/atomic"
	"testing"

	"muster/api"
)

// TestInputQueue: a window of single bytes does not block the sender, repeats and gaps are dropped,
// and no task waits for another.
func TestInputQueue(t *testing.T) {
	const begin = 7
	want := bytes.Repeat([]byte("abc"), api.InputWindow/3)
	q := newInputQueue(2, begin, nil)
	for i := range want {
		q.put(&api.StepInput{Data: want[i : i+1], From: begin + uint64(i)})
	}
	q.put(&api.StepInput{Data: []byte("after a gap"), From: 1 << 30})
	q.put(&api.StepInput{Data: want, From: begin, EOF: true})
	for task := range uint32(2) {
		if q.taken != begin {
			t.Errorf("taken is %d before task %d has read", q.taken, task)
		}
		var got []byte
		for data, from, _ := q.next(task); data != nil; data, from, _ = q.next(task) {
			got = append(got, data...)
			q.advance(task, from+uint64(len(data)))
		}
		if !bytes.Equal(got, want) {
			t.Errorf("task %d: its %d bytes are not the %d sent", task, len(got), len(want))
		}
	}
	if q.taken != q.end || len(q.blocks) > 1 {
		t.Errorf("%d of %d bytes taken, %d blocks kept", q.taken, q.end, len(q.blocks))
	}
}

func TestWideWindowsShareABudget(t *testing.T) {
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
