package failover

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// attacker holds a copy of a daemon's certificate and key.
type attacker struct {
	t  *testing.T
	id *identity.Identity
}

func stealCerts(t *testing.T, certs string) attacker {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "stolen")
	if err := os.CopyFS(dir, os.DirFS(certs)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Join(dir, "key.pem"), 0o600); err != nil {
		t.Fatal(err)
	}
	id, err := identity.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return attacker{t, id}
}

// isAccepted reports whether the controller at address serves an RPC from the attacker.
func (a attacker) isAccepted(address string) bool {
	a.t.Helper()
	conn, err := rpc.NewTransport(a.id).Dial(address)
	if err != nil {
		a.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(a.t.Context(), 5*time.Second)
	defer cancel()
	_, err = pb.NewControllerClient(conn).Hashes(ctx, &pb.HashesRequest{})
	return err == nil
}

// hasRevocation reports whether host has stored the revocation of the named controller's
// certificate.
func hasRevocation(c *cluster.Cluster, host, name string) bool {
	text, _ := os.ReadFile(filepath.Join(c.Dir, host, "certs", "revoked"))
	return strings.Contains(string(text), "controller "+name+" ")
}

// TestStolenControllerKey removes a controller and revokes its certificate. All hosts must then
// reject the stolen key, including a node that was down at the time, and the controller must be
// able to rejoin with a new certificate. The cluster accepts jobs throughout.
func TestStolenControllerKey(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8")
	runControllersCmd(t, c, "transfer", "c1")
	certs := filepath.Join(c.Dir, "ctld", "c3", "certs")
	stolen := stealCerts(t, certs)
	if !stolen.isAccepted(controllerAddress(t, c, "c1")) {
		t.Fatal("certificate is rejected before its revocation, so the test would check nothing")
	}
	c.Kill("noded/n2")
	c.Kill("ctld/c3")
	runControllersCmd(t, c, "delete", "c3")
	c.MustRun(c.Dir, "muster", "certs", "revoke", "--role", "controller", "c3")
	ids := []string{submit(t, c)}
	for _, name := range []string{"c1", "c2"} {
		poll.Until(t, name+" rejects the stolen key", func() bool { return !stolen.isAccepted(controllerAddress(t, c, name)) })
	}
	poll.Until(t, "n1 and the login host have the revocation", func() bool { return hasRevocation(c, "noded/n1", "c3") && hasRevocation(c, "login", "c3") })
	c.Start("noded/n2")
	poll.Until(t, "the restarted node has the revocation", func() bool { return hasRevocation(c, "noded/n2", "c3") })
	c.MustRun(c.Dir, "muster", "certs", "issue", "--renew", "--ca", filepath.Join(c.Dir, "ca"), "--role", "controller", "--name", "c3", "--output", certs)
	if err := os.RemoveAll(filepath.Join(c.Dir, "ctld", "c3", "data")); err != nil {
		t.Fatal(err)
	}
	addController(t, c, "c3")
	c.Kill("ctld/c1")
	ids = append(ids, submit(t, c)) // c3 is now needed for a quorum
	for _, id := range ids {
		if !isAccounted(c, id) {
			t.Errorf("acknowledged job %s is missing from sacct", id)
		}
	}
}

// TestStolenCAKey moves all hosts to a new CA while their jobs keep running, following
// docs/admin/compromised-keys.md.
func TestStolenCAKey(t *testing.T) {
	t.Parallel()
	b := newTestBed(t)
	for range 8 {
		b.submit("gate")
	}
	waitForLines(t, b.proofFile, 8)
	stolen := stealCerts(t, filepath.Join(b.c.Dir, "ctld", "c1", "certs"))
	for _, daemon := range []string{"noded/n1", "noded/n2", "noded/n3", "noded/n4", "login/login", "ctld/1", "ctld/2", "ctld/3"} {
		b.c.Kill(daemon)
	}
	ca := filepath.Join(b.dir, "ca")
	muster := func(args ...string) string { return strings.TrimSpace(b.c.MustRun(b.dir, "muster", args...)) }
	muster("certs", "init", "--cluster", "dev", "--output", ca)
	issue := func(role, name, host string) {
		muster("certs", "issue", "--renew", "--ca", ca, "--role", role, "--name", name, "--output", filepath.Join(b.c.Dir, host, "certs"))
	}
	issue("login", "login", "login")
	b.c.Start("login/login")
	for _, name := range []string{"c1", "c2", "c3"} {
		issue("controller", name, "ctld/"+name)
		b.c.Start("ctld/" + name)
	}
	token := muster("token", "create", "--names", "n[1-4]", "--uses", "4")
	for i := range 4 {
		name := fmt.Sprintf("n%d", i+1)
		out := b.c.Run(t.Context(), b.dir, token, "muster", "join", "--renew", "--controllers", controllerAddress(t, b.c, "c1"), "--name", name, "--no-start", "--dir", filepath.Join(b.c.Dir, "noded", name))
		if out.Code != 0 {
			t.Fatalf("muster join as %s: %s", name, out.Stderr)
		}
		b.c.Start("noded/" + name)
	}
	if stolen.isAccepted(controllerAddress(t, b.c, "c2")) {
		t.Error("a controller certificate from the old CA is still accepted")
	}
	b.submit("")
	b.openGate("gate")
	b.drainAndVerify()
	checkFirstAttemptsOnly(t, b)
}
