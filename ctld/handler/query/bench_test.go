package query

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/format"
	"muster/state"
)

// BenchmarkSqueue10000 measures squeue on 10,000 pending jobs without the network: the
// controller's response, and the client's decoding and printing.
func BenchmarkSqueue10000(b *testing.B) {
	c := newBenchCore(b)
	times, err := slurm.NewTimeFormat("", time.UnixMilli(int64(c.now)).UTC())
	if err != nil {
		b.Fatal(err)
	}
	for name, fields := range map[string]api.JobFields{"table": 0, "json": api.JobAll &^ api.JobSteps} {
		query := &api.JobQuery{AnyState: true, Fields: fields}
		b.Run(name+"/server", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				c.queryChunks(b, query)
			}
		})
		chunks := c.queryChunks(b, query)
		b.Run(name+"/client", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if name == "json" {
					w := dataparser.NewWriter(io.Discard, false)
					err := dataparser.WriteJobs(w, len(chunks), func(i int) (*api.JobList, error) {
						list := &api.JobList{}
						list.Grow(1, fields)
						return list, wire.Decode(chunks[i], list)
					})
					if err := errors.Join(err, w.Close()); err != nil {
						b.Fatal(err)
					}
					continue
				}
				var list api.JobList
				list.Grow(len(chunks), fields)
				for _, chunk := range chunks {
					if err := wire.Decode(chunk, &list); err != nil {
						b.Fatal(err)
					}
				}
				table := format.ParseLetterFormat("%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R", format.JobFields())
				order, _ := format.ParseJobOrder("")
				x := &format.Context{Now: list.Now, Times: times}
				jobs := make([]*api.JobRecord, len(list.Jobs))
				for i := range list.Jobs {
					jobs[i] = &list.Jobs[i]
				}
				sortJobs(order, jobs, x)
				var out []byte
				for _, r := range jobs {
					out = table.AppendRow(out, x, r)
				}
			}
		})
	}
}

// newBenchCore returns a controller with 10,000 pending jobs.
func newBenchCore(b *testing.B) *fakeCore {
	c := newCore(b)
	for range 100 {
		var jobs []state.Envelope
		for range 100 {
			n := state.NewJob{Owner: job.Owner{UID: 1001, User: "alice"}, Account: "phys", Priority: 100,
				Request: job.Request{Name: "job", Partitions: []string{"debug"}, SubmitLine: "sbatch job.sh", Batch: job.Batch{WorkDir: "/home/alice/project"}}}
			jobs = append(jobs, state.NewEnvelope(&state.Submit{Jobs: []state.NewJob{n}}, state.Actor{}, state.RequestID{}))
		}
		c.index++
		if _, err := c.m.Apply(c.index, &state.Entry{Now: c.now, Commands: jobs}); err != nil {
			b.Fatal(err)
		}
	}
	return c
}

// queryChunks runs a job query and returns the encoded chunks.
func (c *fakeCore) queryChunks(b *testing.B, q *api.JobQuery) (chunks [][]byte) {
	r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}, Call: api.Call{Body: wire.Encode(nil, q)}}
	r.Send = func(chunk []byte) error {
		chunks = append(chunks, append([]byte(nil), chunk...))
		return nil
	}
	if err := serve(b.Context(), c, api.MethodJobs, r); err != nil {
		b.Fatal(err)
	}
	return chunks
}

// BenchmarkAssociations lists 20,000 users in a three-level tree of 5,050 accounts.
func BenchmarkAssociations(b *testing.B) {
	c := newCore(b)
	var list []accounting.Change
	account := func(name, parent string) {
		list = append(list, accounting.Change{Account: &accounting.Account{Name: name}}, accounting.Change{Assoc: &accounting.Association{Account: name, Parent: parent, Shares: 1}})
	}
	for n := range 20_000 {
		faculty := fmt.Sprint("faculty", n/400)
		group := fmt.Sprint("group", n/4)
		user := fmt.Sprint("user", n)
		if n%400 == 0 {
			account(faculty, accounting.RootAccount)
		}
		if n%4 == 0 {
			account(group, faculty)
		}
		list = append(list, accounting.Change{User: &accounting.User{Name: user, DefaultAccount: group}}, accounting.Change{Assoc: &accounting.Association{Account: group, User: user, Shares: 1}})
	}
	c.mustApply(b, &state.UpdateRegistry{BaseSerial: c.m.Snapshot().Registry().Serial, Changes: list})
	for name, kind := range map[string]api.ListKinds{"assoc": api.ListAssociations, "share": api.ListShares, "dump": api.ListDump} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin}, Call: api.Call{Body: wire.Encode(nil, &api.AccountingListQuery{Kinds: kind})}, Send: func([]byte) error { return nil }}
				if err := serve(b.Context(), c, api.MethodAccountingList, r); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
