// Package minheap implements a generic binary min-heap that avoids the allocations of
// container/heap.
package minheap

// Heap is a min-heap ordered by Before. The zero value is empty.
type Heap[T interface{ Before(T) bool }] []T

// Push adds a value to the heap.
func (h *Heap[T]) Push(x T) {
	list := append(*h, x)
	i := len(list) - 1
	for i > 0 {
		parent := (i - 1) / 2
		if !x.Before(list[parent]) {
			break
		}
		list[i] = list[parent]
		i = parent
	}
	list[i] = x
	*h = list
}

// Pop removes and returns the smallest value. The heap must not be empty.
func (h *Heap[T]) Pop() T {
	list := *h
	top := list[0]
	last := list[len(list)-1]
	*h = list[:len(list)-1]
	if len(*h) > 0 {
		h.ReplaceMin(last)
	}
	return top
}

// ReplaceMin replaces the smallest value with x, at less cost than Pop and Push. The heap must not
// be empty.
func (h *Heap[T]) ReplaceMin(x T) {
	list := *h
	i := 0
	for {
		child := 2*i + 1
		if child >= len(list) {
			break
		}
		if child+1 < len(list) && list[child+1].Before(list[child]) {
			child++
		}
		if !list[child].Before(x) {
			break
		}
		list[i] = list[child]
		i = child
	}
	list[i] = x
}
