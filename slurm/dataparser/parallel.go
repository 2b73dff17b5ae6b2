package dataparser

import "runtime"

// maxWorkers bounds the parts that are in memory at once. More workers would only wait for the output.
const maxWorkers = 8

// partResult is one formatted part of a list, or the error that prevented it.
type partResult struct {
	writer *Writer
	err    error
}

// writeParallel fills the current list by calling write for each part, up to maxWorkers at a time.
// The parts are output in order. Nothing is output after the first error, which is returned.
func (w *Writer) writeParallel(parts int, write func(w *Writer, i int) error) error {
	workers := min(runtime.GOMAXPROCS(0), maxWorkers)
	idle := make(chan *Writer, workers+1) // reused, since allocating a buffer costs more than filling it
	for range workers + 1 {
		idle <- &Writer{Version: w.Version, yaml: w.yaml, compact: w.compact, depth: w.depth}
	}
	order := make(chan chan partResult, workers)
	go func() { // exits after starting the last part
		defer close(order)
		for i := range parts {
			part := <-idle
			done := make(chan partResult, 1)
			order <- done
			go func() {
				part.buf = part.buf[:0]
				done <- partResult{part, write(part, i)}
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
			w.appendElements(part.writer.buf)
		}
		idle <- part.writer
	}
	return err
}

// appendElements outputs list elements formatted by another Writer. In JSON, each has a leading
// comma.
func (w *Writer) appendElements(text []byte) {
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
