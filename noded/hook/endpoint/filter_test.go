package endpoint

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"muster/api/pb"
	"muster/noded/hook"
	"muster/test/framework/hooktest"
)

type fakeFilter struct {
	owners map[uint16]uint32
	err    error
}

func (f *fakeFilter) Set(owners map[uint16]uint32) error {
	f.owners = owners
	return f.err
}
func (f *fakeFilter) IsSet() bool   { return f.owners != nil }
func (f *fakeFilter) Remove() error { return f.Set(nil) }

func setUp(t *testing.T, filter Filter) (*Provider, *hooktest.Runner) {
	p := NewProvider(t.Context(), t.TempDir(), filter, slog.New(slog.DiscardHandler))
	r := hooktest.Attach(t, p, &pb.Launch{Uid: 1000, Endpoint: &pb.Endpoint{Port: 24000}})
	if err := r.Hooks.Setup(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p, r
}

func TestFilter_LastsFromSetupToRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		filter := new(fakeFilter)
		p, r := setUp(t, filter)
		if filter.owners[24000] != 1000 {
			t.Fatalf("after the setup, the filter has %v", filter.owners)
		}
		r.Hooks.Observe(hook.Started)
		r.Want()
		go p.Run(t.Context())
		synctest.Wait()
		p.filterMu.Lock()
		filter.owners = nil
		p.filterMu.Unlock()
		time.Sleep(filterInterval)
		synctest.Wait()
		if filter.owners[24000] != 1000 {
			t.Errorf("after a flush of all rules, the filter has %v", filter.owners)
		}
		r.Hooks.Observe(hook.Removed)
		synctest.Wait()
		if filter.IsSet() {
			t.Errorf("after the job, the filter has %v", filter.owners)
		}
	})
}

func TestFilter_FailureReachesUserAndDoctor(t *testing.T) {
	filter := &fakeFilter{err: errors.New("no nftables")}
	p, r := setUp(t, filter)
	r.Hooks.Observe(hook.Started)
	r.Want("muster: warning: other users can connect to $MUSTER_PORT on this node, so the server must require $MUSTER_SECRET or listen on $MUSTER_HTTP_SOCKET (no nftables)\n")
	if problems := p.Diagnose(); len(problems) != 1 {
		t.Errorf("got the problems %+v, want one", problems)
	}
	filter.err = nil
	if problems := p.Diagnose(); len(problems) != 0 || filter.owners[24000] != 1000 {
		t.Errorf("after a repair, got the problems %+v and the ports %v", problems, filter.owners)
	}
}
