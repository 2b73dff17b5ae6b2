package lease

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"muster/api/pb"
	"muster/noded/shepherd"
)

const freezeAfter = 272 * time.Second

func witnesses(names string) (list []*pb.WitnessAddress) {
	for name := range strings.FieldsSeq(names) {
		list = append(list, &pb.WitnessAddress{Name: name, Addresses: []string{"unreachable", "reachable"}})
	}
	return list
}

// startWitnessed returns a node with an attempt that can be requeued, which the leader has just renewed.
func startWitnessed(t *testing.T) *node {
	n := launch(t, &pb.Launch{Attempt: &pb.Attempt{Job: 7}, FreezeAfterS: uint32(freezeAfter.Seconds())})
	n.provider.SetWitnesses(&pb.Witnesses{Serial: 4, Current: witnesses("n1 n2 n3")})
	n.provider.Renew(n.provider.Timestamp())
	return n
}

func TestWitnessed_AsksForFewRenewals(t *testing.T) {
	n := startWitnessed(t)
	renewals := 0
	for range 300 {
		n.now += time.Second
		if sent := n.provider.Timestamp(); sent != 0 {
			n.provider.Renew(sent)
			renewals++
		}
		if n.provider.planPoll().witnesses != nil || n.provider.vouch() || n.Hooks.IsFenced() {
			t.Fatal("a node that has the leader polls, vouches or freezes")
		}
	}
	if renewals != 10 || n.provider.IsUrgent() {
		t.Errorf("%d renewals in five minutes, want 10", renewals)
	}
}

func TestWitnessed_RunsWhilePollsSucceedAndNeverThawsByThem(t *testing.T) {
	n := startWitnessed(t)
	for range time.Hour / time.Second {
		n.now += time.Second
		if plan := n.provider.planPoll(); plan.witnesses != nil {
			n.Vouch(plan.from)
		}
		if n.Hooks.IsFenced() {
			t.Fatal("frozen although the witnesses have lost the leader too")
		}
	}
	n.now += freezeAfter
	n.Vouch(int64(n.now))
	if !n.Hooks.IsFenced() {
		t.Error("the witnesses have thawed an attempt that the leader may have given up")
	}
	n.provider.Renew(n.provider.Timestamp())
	if n.Hooks.IsFenced() {
		t.Error("still frozen after a renewal")
	}
}

func TestWitnessed_PollsDoNotRenewAShortLease(t *testing.T) {
	n := start(t, 600)
	n.provider.Renew(n.provider.Timestamp())
	n.now += 500 * time.Second
	n.Vouch(int64(n.now))
	if n.now += 100 * time.Second; !n.Hooks.IsFenced() {
		t.Error("the lease has outlasted its duration")
	}
}

func TestWitness_TellsTheLeaderWhenItLastVouched(t *testing.T) {
	n := startWitnessed(t)
	n.now += 2 * time.Minute
	if got := n.provider.SinceVouch(); got != 2*time.Minute {
		t.Errorf("before any vouch: %v, want the age of the daemon", got)
	}
	if !n.provider.vouch() {
		t.Fatal("does not vouch after two minutes without a leader")
	}
	if n.now += time.Second; n.provider.SinceVouch() != time.Second {
		t.Errorf("a second after a vouch: %v", n.provider.SinceVouch())
	}
}

func TestWitnesses_OutlastARestartOfNoded(t *testing.T) {
	before := startWitnessed(t)
	n := launch(t, before.Hooks.Launch)
	n.provider.ShepherdConnected(&shepherd.Welcome{LastRenewal: int64(n.now), Vouching: before.provider.vouching})
	n.now += 2 * time.Minute
	if got := n.provider.planPoll().witnesses; got.GetSerial() != 4 || n.provider.WitnessSerial() != 4 {
		t.Errorf("polls %v, and confirms %d", got, n.provider.WitnessSerial())
	}
}

type answer bool

func (a answer) Vouch(context.Context, *pb.Empty, ...grpc.CallOption) (*pb.VouchReply, error) {
	return &pb.VouchReply{HasLostLeader: bool(a)}, nil
}

func TestPoll_NeedsHalfOfBothLists(t *testing.T) {
	for _, c := range []struct {
		name, current, next, lost string
		want                      bool
	}{
		{"alone among three", "n1 n2 n3", "", "", false},
		{"two of three", "n1 n2 n3", "", "n3", true},
		{"lab of two", "n1 n2", "", "", true},
		{"a rack of two among five", "n1 n2 n3 n4 n5", "", "n2", false},
		{"not a witness itself", "n2 n3 n4 n5", "", "n2", false},
		{"half without itself", "n2 n3 n4 n5", "", "n2 n5", true},
		{"only the current list", "n1 n2", "n1 n2 n3", "", false},
		{"only the next list", "n1 n2 n3", "n1 n2", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := &Poller{Provider: &Provider{Node: "n1"}, Dial: func(name, addr string) (pb.WitnessClient, io.Closer, error) {
				if addr == "unreachable" {
					return nil, nil, errors.New("no route")
				}
				return answer(slices.Contains(strings.Fields(c.lost), name)), io.NopCloser(nil), nil
			}}
			plan := poll{witnesses: &pb.Witnesses{Current: witnesses(c.current), Next: witnesses(c.next)}, tick: time.Minute}
			if got := p.ask(t.Context(), plan); got != c.want {
				t.Errorf("keeps its jobs running: %v, want %v", got, c.want)
			}
		})
	}
}
