package main

import (
	"sync"

	"muster/api"
)

// importLanes is how many parts of a history are on their way at once: most of the time of
// one is waiting for disks.
const importLanes = 4

// lanes send parts of a history, several at once. One goroutine fills them.
type lanes struct {
	parts chan *api.ImportRequest
	all   sync.WaitGroup

	mu    sync.Mutex // guards what follows
	sum   api.ImportReply
	err   error // the first one; what comes after it is left out
	ended chan struct{}
}

// openLanes begins to send, each lane over a connection of its own.
func openLanes() (*lanes, error) {
	l := &lanes{parts: make(chan *api.ImportRequest), ended: make(chan struct{})}
	var clients []*api.Client
	for range importLanes {
		client, err := api.Connect()
		if err != nil {
			for _, c := range clients {
				c.Close()
			}
			return nil, err
		}
		clients = append(clients, client)
	}
	for _, c := range clients {
		l.all.Go(func() {
			defer c.Close()
			for part := range l.parts {
				var reply api.ImportReply
				_, err := c.Ask(api.MethodImport, part, &reply)
				l.count(&reply, err)
			}
		})
	}
	return l, nil
}

func (l *lanes) count(r *api.ImportReply, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sum.Taken = l.sum.Taken + r.Taken
	l.sum.Known = l.sum.Known + r.Known
	l.sum.Old = l.sum.Old + r.Old
	if err != nil && l.err == nil {
		l.err = err
		close(l.ended)
	}
}

// send gives a part to the next free lane. It fails when one has failed before.
func (l *lanes) send(part *api.ImportRequest) error {
	select {
	case l.parts <- part:
		return nil
	case <-l.ended:
		return l.err
	}
}

// close waits for all parts and says what became of them.
func (l *lanes) close() (api.ImportReply, error) {
	close(l.parts)
	l.all.Wait()
	return l.sum, l.err
}
