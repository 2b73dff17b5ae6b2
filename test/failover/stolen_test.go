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
	"muster/test/cluster"
)

// thief has a copy of a daemon's certificate and key.
type thief struct {
	t  *testing.T
	id *identity.Identity
}

func steal(t *testing.T, certs string) thief {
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
	return thief{t, id}
}

// served tells whether a controller answers the thief.
func (th thief) served(address string) bool {
	th.t.Helper()
	conn, err := rpc.Dial(th.id, address)
	if err != nil {
		th.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(th.t.Context(), 5*time.Second)
	defer cancel()
	_, err = pb.NewControllerClient(conn).Hashes(ctx, &pb.HashesRequest{})
	return err == nil
}

// refusedBy tells whether a host has noted that a controller's certificate is revoked.
func refusedBy(c *cluster.Cluster, host, name string) bool {
	text, _ := os.ReadFile(filepath.Join(c.Dir, host, "certs", "revoked"))
	return strings.Contains(string(text), "controller "+name+" ")
}

// The key of a controller was stolen: it is taken out and revoked, nobody hears the thief any
// more, a node that was away learns of it, and the controller comes back with another
// certificate. The cluster takes jobs all the while.
func TestAStolenControllerKey(t *testing.T) {
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8")
	controllers(t, c, "transfer", "c1")
	certs := filepath.Join(c.Dir, "ctld", "c3", "certs")
	th := steal(t, certs)
	if !th.served(addressOf(t, c, "c1")) {
		t.Fatal("a controller's certificate opens no connection: nothing is tried")
	}
	c.Kill("noded/n2")
	c.Kill("ctld/c3")
	controllers(t, c, "remove", "c3")
	c.Good(c.Dir, "muster", "certs", "revoke", "--role", "controller", "c3")
	ids := []string{submit(t, c)}
	for _, name := range []string{"c1", "c2"} {
		waitFor(t, name+" refuses the thief", func() bool { return !th.served(addressOf(t, c, name)) })
	}
	waitFor(t, "hosts refuse the thief", func() bool { return refusedBy(c, "noded/n1", "c3") && refusedBy(c, "login", "c3") })
	c.Start("noded/n2")
	waitFor(t, "a node that was away refuses the thief", func() bool { return refusedBy(c, "noded/n2", "c3") })
	c.Good(c.Dir, "muster", "certs", "issue", "--ca", filepath.Join(c.Dir, "ca"), "--role", "controller", "--name", "c3", "--out", certs)
	if err := os.RemoveAll(filepath.Join(c.Dir, "ctld", "c3", "data")); err != nil {
		t.Fatal(err)
	}
	c.Muster("dev", "start", "--dir", c.Dir, "ctld/c3")
	controllers(t, c, "add", "c3", addressOf(t, c, "c3"))
	c.Kill("ctld/c1")
	ids = append(ids, submit(t, c)) // c3 is one of the two that are left
	for _, id := range ids {
		if !known(c, id) {
			t.Errorf("job %s was acknowledged and is not known", id)
		}
	}
}

// The key of the authority was stolen: all hosts get certificates of another one, while their
// jobs run on, as docs/admin/installation.md says.
func TestTheAuthorityIsReplacedUnderJobs(t *testing.T) {
	b := attack(t)
	for range 8 {
		b.submit("gate")
	}
	waitLines(t, b.proof, 8)
	th := steal(t, filepath.Join(b.c.Dir, "ctld", "c1", "certs"))
	for _, what := range []string{"noded/n1", "noded/n2", "noded/n3", "noded/n4", "login/login", "ctld/1", "ctld/2", "ctld/3"} {
		b.c.Kill(what)
	}
	ca := filepath.Join(b.dir, "ca")
	muster := func(args ...string) string { return strings.TrimSpace(b.c.Good(b.dir, "muster", args...)) }
	muster("certs", "init", "--cluster", "dev", "--dir", ca)
	issue := func(role, name, host string) {
		muster("certs", "issue", "--ca", ca, "--role", role, "--name", name, "--out", filepath.Join(b.c.Dir, host, "certs"))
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
		muster("join", "--controllers", addressOf(t, b.c, "c1"), "--name", name, "--certs", filepath.Join(b.c.Dir, "noded", name, "certs"), token)
		b.c.Start("noded/" + name)
	}
	if th.served(addressOf(t, b.c, "c2")) {
		t.Error("a controller of the earlier authority is heard")
	}
	b.submit("")
	b.open("gate")
	b.done()
	onlyFirst(t, b)
}
