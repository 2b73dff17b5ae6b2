// Package minheap is a binary heap of values, without the allocations of container/heap.
package minheap

// Heap has the least of its values on top. The zero Heap is empty.
type Heap[T interface{ Before(T) bool }] []T

// Push puts a value in.
func (h *Heap[T]) Push(x T) {
	list := append(*h, x)
	i := len(list) - 1
	for i > 0 {
		up := (i - 1) / 2
		if !x.Before(list[up]) {
			break
		}
		list[i] = list[up]
		i = up
	}
	list[i] = x
	*h = list
}

// Pop takes the least value off. The heap must not be empty.
func (h *Heap[T]) Pop() T {
	list := *h
	top := list[0]
	last := list[len(list)-1]
	list = list[:len(list)-1]
	*h = list
	if len(list) == 0 {
		return top
	}
	i := 0
	for {
		down := 2*i + 1
		if down >= len(list) {
			break
		}
		if down+1 < len(list) && list[down+1].Before(list[down]) {
			down++
		}
		if !list[down].Before(last) {
			break
		}
		list[i] = list[down]
		i = down
	}
	list[i] = last
	return top
}
