package dispatch

import (
	"context"

	"muster/api"
	"muster/api/pb"
)

// Order has a node's daemon do or say something at once, and returns its answer.
func (d *Dispatcher) Order(ctx context.Context, node string, o *pb.Order) (*pb.Answer, error) {
	done, err := d.sendOrder(node, o)
	if err != nil {
		return nil, err
	}
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.orders, o.Id)
	}()
	select {
	case answer := <-done:
		if answer.Error != "" {
			return nil, api.Errorf(api.ErrState, "node %s: %s", node, answer.Error)
		}
		return answer, nil
	case <-ctx.Done():
		return nil, api.Errorf(api.ErrUnavailable, "node %s has not answered: %v", node, ctx.Err())
	}
}

func (d *Dispatcher) sendOrder(node string, o *pb.Order) (<-chan *pb.Answer, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.sessions[node]
	if s == nil || !s.synced {
		return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
	}
	d.signalID++
	o.Id = d.signalID
	done := make(chan *pb.Answer, 1)
	d.orders[o.Id] = orderWait{node, done}
	m := d.message(d.snap)
	m.Order = o
	s.out.Send(m)
	return done, nil
}

// orderWait is who waits for a node's answer.
type orderWait struct {
	node string
	done chan *pb.Answer
}

// answered hands a node's answer to who asked that node; the caller holds the lock.
func (d *Dispatcher) answered(node string, a *pb.Answer) {
	if w, ok := d.orders[a.Id]; ok && w.node == node {
		delete(d.orders, a.Id)
		w.done <- a
	}
}
