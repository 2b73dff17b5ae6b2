package sched

import "muster/sched/queue"

// runReranked is run for a cluster with a fair-share lookahead, where every start may change the
// order of the remaining entries.
func (c *cycle) runReranked(order *queue.Reranker) (unreached []queue.Entry) {
	for e := order.First(); e != nil; e = order.First() {
		c.closePeers(e)
		if c.mustStop() {
			break
		}
		if c.isDivisible(e) && c.evaluateAndCharge(order, splitFirstTask(e)) {
			continue // an array goes back to the queue after each task that starts
		}
		c.evaluateAndCharge(order, e)
		order.RemoveFirst()
		c.evaluated++
	}
	if c.budget.Quick {
		return nil // a quick cycle settles no promises
	}
	return order.Drain()
}

// rerankQueue puts the queue in the order that holds under a fair-share lookahead until the first
// start. It serves cycles that run only a part of the queue.
func (c *cycle) rerankQueue() {
	if order := queue.NewReranker(c.view, c.queue); order != nil {
		c.queue = order.Drain()
	}
}

// evaluateAndCharge evaluates an entry, and reports whether anything started.
func (c *cycle) evaluateAndCharge(order *queue.Reranker, e *queue.Entry) bool {
	before := len(c.plan.Starts)
	c.evaluate(e)
	started := c.plan.Starts[before:]
	for i := range started {
		order.Charge(e, started[i].Alloc.Partition, started[i].Alloc.Billing)
	}
	return len(started) > 0
}

// isDivisible reports whether an entry stands for several tasks that can be evaluated separately.
// Those of an array in several partitions cannot, because they share one reservation.
func (c *cycle) isDivisible(e *queue.Entry) bool {
	p := &c.view.Pending[e.Index]
	if !p.Summary.InArray || e.Tasks == 1 || e.Magnetic || e.Guaranteed {
		return false
	}
	return p.Summary.ReadyAt <= c.now && p.Job.IsArrayMeta() && len(p.Job.Request.Partitions) == 1
}

// splitFirstTask returns an entry for the first task of e, and leaves the others in e.
func splitFirstTask(e *queue.Entry) *queue.Entry {
	e.Repeated = true
	first := *e
	first.Tasks = 1
	if e.Tasks > 0 {
		e.Tasks--
	}
	return &first
}
