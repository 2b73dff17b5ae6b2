package state

import (
	"fmt"
	"testing"

	"muster/job"
	"muster/partition"
)

// A token works only with its secret, for a limited number of uses and until it expires. A retried
// use counts once.
func TestChangeTrust_Tokens(t *testing.T) {
	h := newHarness(t)
	secret := []byte("hash of the secret")
	use := func(id uint64, hash []byte) *ChangeTrust {
		return &ChangeTrust{Use: &TokenUse{ID: id, Hash: hash, Name: "n1"}}
	}
	h.mustFail(Invalid, use(7, secret))
	h.must(&ChangeTrust{Create: &JoinToken{ID: 7, Hash: secret, Role: "compute", MaxUses: 2, Expires: h.now + 3_600_000}})
	h.mustFail(Exists, &ChangeTrust{Create: &JoinToken{ID: 7, Hash: secret, Expires: h.now + 3_600_000}})
	h.mustFail(Invalid, use(7, []byte("another")))
	again := NewEnvelope(use(7, secret), h.actor, RequestID{1})
	for range 2 {
		if res := h.apply(again)[0]; res.Code != OK {
			t.Fatalf("use: %d %s", res.Code, res.Text)
		}
	}
	if used := h.m.Snapshot().Trust().Token(7).Used; used != 1 {
		t.Errorf("a retried use was counted %d times, want 1", used)
	}
	h.must(use(7, secret))
	h.mustFail(Invalid, use(7, secret)) // no uses left

	h.must(&ChangeTrust{Create: &JoinToken{ID: 8, Hash: secret, Role: "compute", Expires: h.now + 10_000}})
	h.must(use(8, secret))
	h.now += 10_000
	h.mustFail(Invalid, use(8, secret))
	h.must(&ChangeTrust{Create: &JoinToken{ID: 9, Hash: secret, Expires: h.now + 3_600_000}})
	if h.m.Snapshot().Trust().Token(8) != nil {
		t.Error("expired token was not dropped by the next change")
	}
	h.must(&ChangeTrust{Delete: 9})
	h.mustFail(Invalid, &ChangeTrust{Delete: 9})
	h.mustFail(Invalid, use(9, secret))
}

// A revocation covers only the named daemon's certificates issued up to its time.
func TestChangeTrust_Revocations(t *testing.T) {
	h := newHarness(t)
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "compute", Name: "n2", Through: 500}})
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "compute", Name: "n1", Through: 900}})
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "compute", Name: "n2", Through: 400}}) // an earlier time has no effect
	for _, x := range []struct {
		role, name string
		made       job.Time
		want       bool
	}{
		{"compute", "n2", 0, true}, {"compute", "n2", 500, true}, {"compute", "n2", 501, false},
		{"login", "n2", 0, false}, {"compute", "n1", 900, true}, {"compute", "n3", 0, false},
	} {
		if got := h.m.Snapshot().Trust().IsRevoked(x.role, x.name, x.made); got != x.want {
			t.Errorf("IsRevoked(%s, %s, %d) = %v", x.role, x.name, x.made, got)
		}
	}
}

func TestRevoke_WorksWithFullList(t *testing.T) {
	h := newDynamicHarness(t, 10)
	full := &Trust{}
	for i := range manyRevocations {
		full.Revocations = append(full.Revocations, Revocation{Role: computeRole, Name: fmt.Sprintf("a%06d", i)})
	}
	h.m.setTrust(full)
	h.must(&CreateNodes{Nodes: []partition.Node{dynamicDefinition("x1", 0, 4)}})
	h.must(&DeleteNodes{Names: []string{"x1"}})
	h.must(&ChangeTrust{Revoke: &Revocation{Role: "login", Name: "l1", Through: 500}})
	if trust := h.m.Snapshot().Trust(); !trust.IsRevoked("login", "l1", 500) || len(trust.Revocations) != manyRevocations+1 {
		t.Errorf("got %d revocations, want only that of l1 to be added", len(trust.Revocations))
	}
}
