package ctld

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

const (
	// plansEvery is how often a follower hears how far the leader is.
	plansEvery = 500 * time.Millisecond
	// planChunk is how many verdicts go into one message.
	planChunk = 2000
)

// Plans implements pb.ControllerServer on the leader.
func (s *server) Plans(_ *pb.PlansRequest, stream grpc.ServerStreamingServer[pb.PlansReply]) error {
	if _, err := onlyController(stream.Context(), "follows the plans"); err != nil {
		return err
	}
	l := s.c.leading.Load()
	if l == nil {
		return status.Error(codes.Unavailable, "this controller does not lead")
	}
	tick := time.NewTicker(plansEvery)
	defer tick.Stop()
	var last uint64
	for {
		if news := s.c.words.since(last); news.version != last {
			if err := sendTable(stream, &news); err != nil {
				return err
			}
			last = news.version
		}
		reply := &pb.PlansReply{Index: s.c.store.Snapshot().Index(), NowMs: int64(s.c.store.Now())}
		if err := stream.Send(reply); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-s.stop:
			return status.Error(codes.Unavailable, "the controller stops")
		case <-l.ended:
			return status.Error(codes.Unavailable, "this controller no longer leads")
		}
	}
}

// sendTable sends what a table says of the jobs for which it has changed, or all of it. Then the first
// message, marked full, begins a new table, which the next message without verdicts completes.
func sendTable(stream grpc.ServerStreamingServer[pb.PlansReply], news *verdictNews) error {
	var list verdictList
	m := &pb.PlansReply{Full: news.full, Gone: news.gone}
	flush := func() error {
		m.Verdicts = wire.Encode(nil, &list)
		err := stream.Send(m)
		list.Verdicts = list.Verdicts[:0]
		m = &pb.PlansReply{}
		return err
	}
	for _, v := range news.list {
		list.Verdicts = append(list.Verdicts, verdict{v})
		if len(list.Verdicts) == planChunk {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

// freshness says how old a follower's root is at most.
type freshness struct {
	mu   sync.Mutex
	asOf time.Time // the root had all that was committed then
}

func (f *freshness) set(t time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asOf = t
}

func (f *freshness) get() time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.asOf
}

// age is how old an answer made here may be, in milliseconds; the leader's is 0.
func (c *Controller) age() uint64 {
	if c.store.Leading() != 0 {
		return 0
	}
	return uint64(max(c.clock.Now().Sub(c.fresh.get()), 0) / time.Millisecond)
}

// caughtUp tells whether this follower had all that was committed not long ago.
func (c *Controller) caughtUp() bool {
	t := c.fresh.get()
	return !t.IsZero() && c.clock.Now().Sub(t) < maxAge
}

// hearPlans takes the leader's verdicts and index.
func (c *Controller) hearPlans(ctx context.Context, client pb.ControllerClient) error {
	stream, err := client.Plans(ctx, &pb.PlansRequest{})
	if err != nil {
		return err
	}
	var table map[job.ID]sched.Diagnosis // under construction
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		at := c.clock.Now()
		if m.Full {
			table = map[job.ID]sched.Diagnosis{}
		}
		if len(m.Verdicts)+len(m.Gone) > 0 {
			var list verdictList
			if err := wire.Decode(m.Verdicts, &list); err != nil {
				return err
			}
			if table == nil {
				c.words.change(list.Verdicts, m.Gone)
			} else {
				for _, v := range list.Verdicts {
					table[v.Job] = v.Diagnosis
				}
			}
		}
		if m.Index == 0 {
			continue
		}
		if table != nil {
			c.words.set(table)
			table = nil
		}
		if _, err := c.store.WaitIndex(ctx, m.Index); err != nil {
			return err
		}
		c.store.HearTime(job.Time(m.NowMs))
		c.fresh.set(at)
	}
}
