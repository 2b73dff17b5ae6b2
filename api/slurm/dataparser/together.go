package dataparser

import "runtime"

// written is one part of a list, or why there is none.
type written struct {
	by  *Writer
	err error
}

// together writes the elements of the list that was begun in parts: as many at once as
// there are processors, and out of w in their order. After an error nothing more is
// written.
func (w *Writer) together(parts int, write func(w *Writer, i int) error) error {
	most := runtime.GOMAXPROCS(0)
	idle := make(chan *Writer, most+1) // used again, since new memory costs more than writing in it
	for range most + 1 {
		idle <- &Writer{yaml: w.yaml, tight: w.tight, depth: w.depth}
	}
	order := make(chan chan written, most)
	go func() { // ends with the last part
		defer close(order)
		for i := range parts {
			part := <-idle
			done := make(chan written, 1)
			order <- done
			go func() {
				part.buf = part.buf[:0]
				done <- written{part, write(part, i)}
			}()
		}
	}()
	var err error
	for done := range order {
		part := <-done
		if err == nil {
			err = part.err
		}
		if err == nil {
			w.join(part.by.buf)
		}
		idle <- part.by
	}
	return err
}

// join writes elements that another writer has made, each with a comma before it.
func (w *Writer) join(text []byte) {
	if len(text) == 0 {
		return
	}
	if w.empty && !w.yaml {
		text = text[1:]
	}
	w.empty = false
	w.flush()
	if w.err == nil && w.out != nil {
		_, w.err = w.out.Write(text)
	}
}
