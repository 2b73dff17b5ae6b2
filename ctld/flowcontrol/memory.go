package flowcontrol

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/api"
	"muster/internal/budget"
)

// The memory that all users' requests may hold on a controller is BaseCapacity plus capacityPerJob for each
// running job, for whose srun or sbatch --wait the controller may keep a request open, and capacityPerNode for
// each node. A user gets half, which is a request from each of eight ranks and two steps.
const (
	BaseCapacity    = 256 << 20
	capacityPerJob  = 2 * RequestCost
	capacityPerNode = 2 * 10 * RequestCost
)

// maxReads is how many reads of a user are charged ReadCost at once. They take half of the user's share.
const maxReads = BaseCapacity / 4 / ReadCost

// Estimates of the memory that a request holds, in bytes.
const (
	// RequestCost covers the goroutine, stream and headers of a request.
	RequestCost = 16 << 10
	// ReadCost covers the working memory of a read and the response that waits in the transport.
	ReadCost = 1 << 20
	// Copies is how often the bytes of a request or response are held at once: in the transport, decoded, and
	// encoded again for the next layer.
	Copies = 4
)

// Memory is the budget for the memory that requests hold on a controller, from the time that their user is
// known until their response has been sent. RPCs and HTTP requests share it. It is safe for concurrent use.
type Memory struct {
	pool  *budget.Pool
	reads semaphoreTable
}

// NewMemory returns an unused budget. size returns the number of jobs that hold resources, and of nodes.
func NewMemory(size func() (jobs, nodes int)) *Memory {
	return &Memory{pool: budget.NewPool(func() int64 {
		jobs, nodes := size()
		return BaseCapacity + int64(jobs)*capacityPerJob + int64(nodes)*capacityPerNode
	})}
}

// AwaitRead blocks until it is the turn of a read of caller, so that a burst of reads queues instead of
// exceeding the budget. done must be called after the response. It fails with api.ErrBusy after
// api.ReadTimeout, because clients that do not read their responses can hold all turns.
func (m *Memory) AwaitRead(ctx context.Context, caller *api.Caller) (done func(), err error) {
	if caller.UID == 0 {
		return func() {}, nil
	}
	turns := m.reads.register(party{uid: caller.UID, isDelegated: delegateOf(caller) != ""}, maxReads)
	select {
	case turns.taken <- struct{}{}:
		return func() {
			<-turns.taken
			m.reads.unregister(turns)
		}, nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(api.ReadTimeout):
		err = api.Errorf(api.ErrBusy, "user %d has %d queries in progress at the controller; retry when they have ended", caller.UID, maxReads)
	}
	m.reads.unregister(turns)
	return nil, err
}

// Used returns the bytes that requests are charged for.
func (m *Memory) Used() int64 { return m.pool.Used() }

// Open returns the lease for a request of caller, which must be closed. Root is not limited, so that an
// administrator can always intervene.
func (m *Memory) Open(caller *api.Caller) Lease {
	if caller.UID == 0 {
		return Lease{}
	}
	client := fmt.Sprintf("user %d", caller.UID)
	delegate := delegateOf(caller)
	if delegate != "" { // a compromised node or portal must not use up the user's own budget
		client += " on compute nodes and portals"
	}
	return Lease{m.pool.OpenInGroup(client, delegate)}
}

// Lease is a budget.Lease whose errors are an *api.Error of kind ErrBusy or ErrTooLarge. The zero value
// accepts every charge.
type Lease struct{ lease *budget.Lease }

// Charge accounts for memory that the request holds until it ends. Call it before allocating anything that
// is much larger than the request.
func (l Lease) Charge(bytes int) error { return toAPIError(l.lease.Charge(int64(bytes))) }

// ChargeResponse is like Charge for memory whose size depends on the cluster; see budget.Lease.
func (l Lease) ChargeResponse(bytes int) error {
	return toAPIError(l.lease.ChargeResponse(int64(bytes)))
}

// ReleaseResponse releases what ChargeResponse has charged.
func (l Lease) ReleaseResponse() { l.lease.ReleaseResponse() }

// Close releases all charges.
func (l Lease) Close() { l.lease.Close() }

func toAPIError(err error) error {
	exceeded, ok := errors.AsType[*budget.ExceededError](err)
	switch {
	case !ok:
		return err
	case exceeded.IsTooLarge:
		return &api.Error{Kind: api.ErrTooLarge, Text: exceeded.Error(), Hint: "split the request"}
	}
	return &api.Error{Kind: api.ErrBusy, Text: exceeded.Error(), Hint: "retry when earlier requests have ended, and close unused streams"}
}
