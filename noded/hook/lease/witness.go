package lease

import (
	"time"

	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/noded/hook"
	"muster/noded/shepherd"
)

// The times of a node that uses witnesses, as divisors of its shortest pb.Launch.FreezeAfterS. A node that has the leader
// is renewed within two tenths: it asks after one, with its next heartbeat.
const (
	lostDivisor = 4  // without a renewal for that long, it has lost the leader
	pollDivisor = 3  // without a renewal or a successful poll for that long, it polls the witnesses
	tickDivisor = 20 // the pause between two polls that fail
)

// witnessState is what a Provider knows as a witness, and about the other witnesses.
type witnessState struct {
	witnesses *pb.Witnesses     // the latest from a leader; nil if there are none
	vouching  shepherd.Vouching // as the shepherd has reported it
	confirmed uint64            // the serial in vouching.Witnesses
	// vouchedAt is when this node has last told another that it had lost the leader. The first value is the start of this
	// process, whose predecessor may have done so until then.
	vouchedAt int64
}

// canUseWitnesses is false for a shepherd that remains from release 0.1.0.
func (p *Provider) canUseWitnesses() bool { return p.Shepherd.NewestVersion() >= 2 }

// restoreWitnesses takes the witnesses from a shepherd that has outlived noded, or gives them to a new one.
func (p *Provider) restoreWitnesses(w *shepherd.Welcome) {
	if p.vouchedAt == 0 {
		p.vouchedAt = p.SinceBoot()
	}
	kept := p.setVouching(w.Vouching)
	if p.witnesses == nil {
		p.witnesses = kept
		return
	}
	p.SetWitnesses(p.witnesses)
}

// SetWitnesses applies a list from the leader.
func (p *Provider) SetWitnesses(w *pb.Witnesses) {
	p.witnesses = w
	encoded, err := proto.Marshal(w)
	if err != nil {
		p.Log.Error("failed to encode the witnesses", "err", err)
		return
	}
	p.Shepherd.SetWitnesses(encoded)
}

// SetVouching records what the shepherd has reported, and confirms new witnesses to the leader.
func (p *Provider) SetVouching(v shepherd.Vouching) {
	before := p.confirmed
	if p.setVouching(v); p.confirmed != before {
		p.SendHeartbeat()
	}
}

// setVouching returns the witnesses in v, or nil if it has none.
func (p *Provider) setVouching(v shepherd.Vouching) (w *pb.Witnesses) {
	p.vouching = v
	if len(v.Witnesses) > 0 {
		w = &pb.Witnesses{}
		if err := proto.Unmarshal(v.Witnesses, w); err != nil {
			p.Log.Error("failed to decode the witnesses that the shepherd has kept", "err", err)
			w = nil
		}
	}
	p.confirmed = w.GetSerial()
	return w
}

// WitnessSerial returns the serial of the witnesses that this node will use, even after a restart of noded.
func (p *Provider) WitnessSerial() uint64 { return p.confirmed }

// freezeAfter returns the shortest lease that the witnesses can renew, of a present attempt or a future one, and whether
// any present attempt has such a lease.
func (p *Provider) freezeAfter() (shortest time.Duration, isUsed bool) {
	shortest = time.Duration(p.Timers().FreezeAfter()) * time.Second
	for _, h := range p.holders {
		if lease := hook.LeaseOf(h.attempt.Launch); lease.IsWitnessed {
			shortest, isUsed = min(shortest, lease.Duration), true
		}
	}
	return shortest, isUsed
}

// isRenewalDue holds for an idle node too, so that a launch need not wait for a renewal, and a witness knows that it has the leader.
func (p *Provider) isRenewalDue() bool {
	shortest, isUsed := p.freezeAfter()
	return (isUsed || p.witnesses != nil) && p.isOlder(p.renewed, shortest/settings.RenewalsPerFreeze)
}

// isOlder reports whether the time t, which is 0 for never, is at least the given age.
func (p *Provider) isOlder(t int64, age time.Duration) bool {
	return t == 0 || time.Duration(p.SinceBoot()-t) >= age
}

// vouch answers another node, which keeps its jobs running if this one has lost the leader too.
func (p *Provider) vouch() bool {
	shortest, _ := p.freezeAfter()
	if !p.isOlder(p.renewed, shortest/lostDivisor) {
		return false
	}
	p.vouchedAt = p.SinceBoot()
	return true
}

// SinceVouch answers the leader, which must know that no silent node has had this one on its side.
func (p *Provider) SinceVouch() time.Duration { return time.Duration(p.SinceBoot() - p.vouchedAt) }

// poll is the plan for one round of questions to the witnesses.
type poll struct {
	witnesses *pb.Witnesses // nil if no poll is due
	from      int64
	tick      time.Duration // until the next plan
}

func (p *Provider) planPoll() poll {
	shortest, isUsed := p.freezeAfter()
	plan := poll{from: p.SinceBoot(), tick: shortest / tickDivisor}
	if isUsed && p.isOlder(max(p.renewed, p.vouching.From), shortest/pollDivisor) {
		plan.witnesses = p.witnesses
	}
	return plan
}
