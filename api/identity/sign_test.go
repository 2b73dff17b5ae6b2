package identity

import (
	"bytes"
	"testing"
	"time"
)

// Verify accepts only an unmodified message signed by a controller of the same cluster.
func TestVerify_RejectsForgeries(t *testing.T) {
	now := time.Now()
	ours := newTestAuthority(t, "ours")
	theirs := newTestAuthority(t, "theirs")
	node := issue(t, ours, Compute, "n1", now)
	controller := issue(t, ours, Controller, "c1", now)
	message := []byte("step 5.0 may run on n1")
	sign := func(i *Identity) (signature, certificate []byte) {
		signature, certificate, err := i.Sign(message)
		if err != nil {
			t.Fatal(err)
		}
		return signature, certificate
	}
	signature, certificate := sign(controller)
	if err := node.Verify(message, signature, certificate, Controller); err != nil {
		t.Fatalf("a controller's signature: %v", err)
	}
	otherSignature, otherCertificate := sign(issue(t, theirs, Controller, "c1", now))
	nodeSignature, nodeCertificate := sign(node)
	corrupted := bytes.Clone(signature)
	corrupted[len(corrupted)-1] ^= 1
	for name, x := range map[string]struct{ message, signature, certificate []byte }{
		"another message":           {[]byte("step 5.0 may run on n2"), signature, certificate},
		"a changed signature":       {message, corrupted, certificate},
		"no signature":              {message, nil, certificate},
		"no certificate":            {message, signature, nil},
		"signed by a node":          {message, nodeSignature, nodeCertificate},
		"signed by another cluster": {message, otherSignature, otherCertificate},
		"mismatched certificate":    {message, nodeSignature, certificate},
	} {
		if node.Verify(x.message, x.signature, x.certificate, Controller) == nil {
			t.Errorf("%s: Verify succeeded, want an error", name)
		}
	}
}
