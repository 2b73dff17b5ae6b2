package state

import "muster/job"

// refCounted is an interned owner or request row with the number of job table and outbox rows that
// refer to it.
type refCounted[R any] struct {
	row  *R
	refs int
}

// intern points a row at the canonical copies of its owner and request and adds a reference to
// each.
func (t *tables) intern(r *jobRow) {
	if t.changes != nil {
		return // simulations do not intern; see hashOwnerAndRequest
	}
	if r.owner == nil || r.Owner != &r.owner.Owner {
		r.owner = t.ownerRowFor(r.Owner)
		r.Owner = &r.owner.Owner
	}
	if r.request == nil || r.Request != &r.request.Request {
		r.request = t.requestRowFor(r.Request)
		r.Request = &r.request.Request
	}
	t.addRefs(r)
}

// sharesWith reports whether r points to the same owner and request rows as o, so that it can take
// over the references of o.
func (r *jobRow) sharesWith(o *jobRow) bool {
	sameOwner := r.Owner == o.Owner && r.owner == o.owner
	sameRequest := r.Request == o.Request && r.request == o.request
	return sameOwner && sameRequest
}

// addRefs adds a reference to the row's owner and request. A row holds one reference for the job
// table and one for each outbox record.
func (t *tables) addRefs(r *jobRow) {
	if t.changes != nil {
		return
	}
	o := t.owners[r.owner.hash]
	if o == nil {
		o = &refCounted[ownerRow]{row: r.owner}
		t.owners[r.owner.hash] = o
	}
	o.refs++
	q := t.requests[r.request.hash]
	if q == nil {
		q = &refCounted[requestRow]{row: r.request}
		t.requests[r.request.hash] = q
		t.work.blobs.add(&r.request.Request, 1)
	}
	q.refs++
	t.work.quotas.addRow(r, 1)
}

// dropRefs reverses addRefs and deletes an owner or request that is no longer referenced.
func (t *tables) dropRefs(r *jobRow) {
	if t.changes != nil {
		return
	}
	t.work.quotas.addRow(r, -1)
	o := t.owners[r.owner.hash]
	o.refs--
	if o.refs == 0 {
		delete(t.owners, r.owner.hash)
	}
	q := t.requests[r.request.hash]
	q.refs--
	if q.refs == 0 {
		delete(t.requests, r.request.hash)
		t.work.blobs.add(&r.request.Request, -1)
	}
}

// hashOwnerAndRequest creates the owner and request rows of r, with their hashes. It is needed
// only in simulations, where rows keep the values they were submitted with and are not hashed
// until a snapshot is published.
func (t *tables) hashOwnerAndRequest(r *jobRow) {
	if t.changes == nil {
		return
	}
	if r.owner == nil || r.Owner != &r.owner.Owner {
		r.owner = t.ownerRowFor(r.Owner)
		r.Owner = &r.owner.Owner
	}
	if r.request == nil || r.Request != &r.request.Request {
		r.request = t.requestRowFor(r.Request)
		r.Request = &r.request.Request
	}
}

// ownerRowFor returns the interned row that equals o, or a new row if there is none.
func (t *tables) ownerRowFor(o *job.Owner) *ownerRow {
	sum, size := t.hasher.hashAndSize(tableOwners, o)
	if s := t.owners[sum]; s != nil {
		return s.row
	}
	return &ownerRow{Owner: *o, hash: sum, size: size}
}

// requestRowFor returns the interned row that equals q, or a new row if there is none.
func (t *tables) requestRowFor(q *job.Request) *requestRow {
	sum, size := t.hasher.hashAndSize(tableRequests, q)
	t.charge(size / bytesPerWork)
	if s := t.requests[sum]; s != nil {
		return s.row
	}
	return &requestRow{Request: *q, hash: sum, size: size}
}
