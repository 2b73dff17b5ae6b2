package setup

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/cmd/muster/setup"
	"muster/test/framework/ports"
)

func TestUp_WipedControllersRejoin(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3)
	n1 := f.upNew("n1")
	login := f.upNew("login1")
	c2 := f.upNew("c2", "--create")
	f.upNew("c1", "--create", "--timeout", "1s").fails("c3 has not")
	c1 := f.upNew("c1", "--create")
	c3 := f.upNew("c3", "--create")
	for _, p := range []*upProcess{c1, c2, c3, n1, login} {
		p.ready()
	}
	for _, p := range []*upProcess{c1, c2, c3, n1, login} {
		p.wantChanged(false, f.arguments(p.host, "--no-start", "--secrets", "missing")...)
	}
	job := c2.startJob()
	c2.wantCluster()

	// The leader loses its whole disk, and its old certificate ends.
	c2.run("muster", "controllers", "transfer", "c1")
	c1.terminate()
	old := c1.host
	_, err := newHost(t, "c1").tryInit(setup.InitOptions{Config: f.admin.path("cluster.toml")})
	wantError(t, err, "controller c2 answers on its port")
	c1 = f.upNew("c1", "--create").ready()
	c1.wantCluster()
	wantContains(t, old.run("muster", f.arguments(old, "--dry-run")...), "reject the certificate")

	// A daemon that restarts without its data stays out until it is readmitted.
	pid := c3.daemonPID(setup.ControllerUnit)
	must(t, errors.Join(syscall.Kill(pid, syscall.SIGSTOP), os.Rename(c3.path("ctld"), c3.path("lost")), syscall.Kill(pid, syscall.SIGKILL)))
	c3.await("readmit this one").terminate()
	c3.wantChanged(true, f.arguments(c3.host, "--dry-run")...)
	c3 = f.up(c3.host, "--secrets", "missing").ready()
	c3.wantCluster()

	// Two empty controllers wait for the survivor.
	c1.terminate()
	c3.terminate()
	c1 = f.upNew("c1", "--create")
	c3 = f.upNew("c3", "--create")
	c1.await("muster controllers recover")
	c3.await("muster controllers recover")
	c2.terminate()
	c2.run("muster", "controllers", "recover", "--data", "ctld", "--conf", "cluster.toml")
	f.up(c2.host).ready()
	c3.ready()
	c1.ready().wantCluster()
	must(t, syscall.Kill(job, 0))
}

func TestUp_NodesRefuseRecreatedCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	n1 := f.upNew("n1").ready()
	job := c1.startJob()
	c1.terminate()
	must(t, os.RemoveAll(c1.path("ctld")))
	f.up(c1.host, "--create", "--timeout", "1s").await("muster restore").terminate()
	f.upNew("c1", "--timeout", "1s").await("muster restore").fails("--create")

	f.upNew("c1", "--create").ready()
	n1.await("created from the same secrets").terminate()
	key := n1.read("certs/key.pem")
	<-f.up(n1.host).await("another cluster ID").done
	if n1.read("certs/key.pem") != key {
		t.Error("the node has joined the new cluster")
	}
	must(t, syscall.Kill(job, 0))
}

func TestUp_ResumesInterruptedCreation(t *testing.T) {
	t.Parallel()
	written := []string{"host.json", "ctld/bootstrap", "certs/ca-key.pem", "certs/cert.pem", "environment"} // in this order
	for i, name := range written {
		t.Run("before "+name, func(t *testing.T) {
			f := newFleet(t, 1)
			c1 := newHost(t, "c1")
			c1.wantChanged(true, f.arguments(c1, "--create", "--no-start")...)
			for _, name := range written[i:] {
				must(t, os.Remove(c1.path(name)))
			}
			f.up(c1, "--create").ready()
			c1.wantChanged(false, "secrets", "apply", "--json", f.admin.path("secrets/controller.secret"))
		})
	}
}

func TestUp_LimitsOfSecrets(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	a := f.admin
	a.run("muster", "secrets", "generate", "--cluster", "lab", "foreign")
	a.run("muster", "secrets", "generate", "--cluster", "other", "other")
	must(t, errors.Join(os.WriteFile(a.path("compute.secret"), nil, 0o600), os.CopyFS(a.path("old"), os.DirFS(a.path("secrets")))))
	f.upNew("c1", "--create", "--secrets", a.path("other")).fails("belongs to cluster other")
	f.upNew("c1", "--create", "--conf", a.path("compute.secret")).fails("correct")
	c1 := f.upNew("c1", "--create").ready()
	f.upNew("n1", "--secrets", a.dir).fails("is empty")
	f.upNew("n1", "--secrets", a.path("foreign")).fails("secret is this cluster's")
	f.upNew("n2").fails("[[node]]")
	f.upNew("login2").fails("login_hosts")

	n1 := f.upNew("n1").ready()
	login := f.upNew("login1").ready()
	c1.startJob()
	f.upNew("n1", "--timeout", "2s").fails("is responding")
	f.upNew("login1", "--timeout", "2s").fails("is responding")

	a.wantChanged(false, "secrets", "generate", "--json", "--cluster", "lab", "secrets")
	a.wantChanged(true, "secrets", "generate", "--json", "--cluster", "lab", "--replace", "login", "secrets")
	c1.wantChanged(true, "secrets", "apply", "--json", "--dry-run", a.path("secrets/controller.secret"))
	c1.wantChanged(true, "secrets", "apply", "--json", a.path("secrets/controller.secret"))
	login.run("sinfo")
	for dir, want := range map[string]string{"old": "replaced or revoked", "foreign": "another cluster"} {
		out, _ := c1.try("muster", "secrets", "apply", a.path(dir+"/controller.secret"))
		wantContains(t, out, want)
	}

	n1.terminate()
	n1.powerOff()
	must(t, os.Remove(c1.path("pid")))
	c1.run("scancel", "1")
	f.upNew("n1", "--timeout", "1m").ready()
	c1.run("srun", "--immediate=60", "--mem=10", "true")
	login.terminate()
	f.upNew("login1", "--secrets", a.path("old")).fails("unknown token")
	f.upNew("login1").ready().terminate()
	c1.run("muster", "certs", "revoke", "--role", "login", "login1")
	f.upNew("login1").fails("an administrator has revoked")
	named := newHost(t, "login1")
	named.join(invitation(t, c1.run("muster", "token", "create", "--role", "login", "--names", "login1"), ""))
	named.powerOff()
	f.upNew("login1").ready()
}

func TestSecrets_ForClusterFromInit(t *testing.T) {
	t.Parallel()
	c1 := newHost(t, "c1")
	options := initOptions(t)
	options.Node = true
	options.NodePort = uint16(ports.Reserve(t))
	c1.init(options)
	c1.run("muster", "secrets", "generate", "--cluster", "lab", "--ca", "certs", "secrets")
	c1.wantChanged(true, "secrets", "apply", "--json", "secrets/controller.secret")
	id := regexp.MustCompile(`(\w+) +login +0 +never`).FindStringSubmatch(c1.run("muster", "token", "list"))[1]
	c1.run("muster", "token", "revoke", id)
	out, _ := c1.try("muster", "secrets", "apply", "secrets/controller.secret")
	wantContains(t, out, "--replace login")
	wantContains(t, c1.run("muster", "token", "create", "--json", "--role", "login"), `"token": "muster1-`)
}

func TestUp_GrowsFromOneControllerToThree(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 3)
	whole, err := os.ReadFile(f.admin.path("cluster.toml"))
	must(t, err)
	first, _, _ := strings.Cut(string(whole), "[[controller]]\nname = 'c2'")
	must(t, os.WriteFile(f.admin.path("cluster.toml"), []byte(first), 0o644))
	alone := *f
	alone.controllers, _, _ = strings.Cut(f.controllers, ",")
	c1 := alone.upNew("c1", "--create").ready()

	must(t, os.WriteFile(f.admin.path("cluster.toml"), whole, 0o644))
	c1.run("muster", "conf", "apply", f.admin.path("cluster.toml"))
	f.upNew("c2").ready()
	f.upNew("c3").await("The voters are c1, c2 and c3")
	c1.wantChanged(false, "conf", "diff", "--json", f.admin.path("cluster.toml"))
}

func TestUp_ControllerFailsAtOnceWithoutItsUser(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	c1.terminate()
	must(t, os.WriteFile(c1.path("cluster.toml"), []byte("user = 'no-such-user'\n"+c1.read("cluster.toml")), 0o644))
	out, err := c1.try("muster", f.arguments(c1.host, "--no-start")...)
	wantError(t, err, "exit status 1")
	wantContains(t, out, "as user no-such-user, which does not exist")
}

func TestUp_ForegroundReplacesRejectedCertificate(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	n1 := f.upNew("n1").ready()
	must(t, os.WriteFile(c1.path("renamed.toml"), []byte(strings.ReplaceAll(f.admin.read("cluster.toml"), "'n1'", "'n2'")), 0o644))
	removeAndAdd := func() {
		c1.run("muster", "conf", "apply", "--force", "renamed.toml")
		c1.run("muster", "conf", "apply", "--force", "cluster.toml")
	}
	removeAndAdd()
	n1.await("The controllers reject")
	c1.run("srun", "--immediate=60", "--mem=10", "true")

	// The node starts before any controller can reject it.
	n1.terminate()
	removeAndAdd()
	c1.terminate()
	n1 = f.up(n1.host).await("Started muster-noded")
	f.up(c1.host).ready()
	n1.ready()
}

func TestUp_NewLeaderLetsHostsReconnect(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := f.upNew("c1", "--create").ready()
	f.upNew("login1").ready().terminate()
	c1.terminate()
	start := time.Now()
	f.up(c1.host).ready()
	f.upNew("login1").ready()
	if elapsed := time.Since(start); elapsed < 5*time.Second {
		t.Errorf("login1 was replaced %v after the controller started", elapsed)
	}
}

func TestUp_StopsWaitingAfterRestore(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	old := f.upNew("c1", "--create").ready()
	old.run("muster", "backup", "--certs", "certs", "backup")
	old.terminate()
	c1 := f.upNew("c1").await("muster restore")
	c1.run("muster", "restore", "--name", "c1", "--dir", ".", old.path("backup"))
	<-c1.await("restored this host").done
}

func TestInit_RestoreAfterMistakenCreation(t *testing.T) {
	t.Parallel()
	options := initOptions(t)
	options.Node = true
	options.NodePort = uint16(ports.Reserve(t))
	old := newHost(t, "c1")
	old.init(options)
	old.run("muster", "backup", "--certs", "certs", "backup")
	old.powerOff()

	c1 := newHost(t, "c1")
	c1.init(options)
	c1.stop(setup.ControllerUnit)
	must(t, errors.Join(os.RemoveAll(c1.path("ctld")), os.RemoveAll(c1.path("certs"))))
	c1.run("muster", "restore", "--name", "c1", "--dir", ".", old.path("backup"))
	must(t, os.Rename(c1.path("data"), c1.path("ctld")))
	_, err := c1.tryInit(options)
	wantError(t, err, "move only "+c1.path("node-certs"))
	must(t, os.RemoveAll(c1.path("node-certs")))
	wantContains(t, c1.init(options), "Node c1 has registered")
}

func TestUp_WarnsAboutReadableSecret(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	must(t, errors.Join(os.Chmod(f.admin.path("secrets"), 0o755), os.Chmod(f.admin.path("secrets/login.secret"), 0o644)))
	out := f.admin.run("muster", f.arguments(newHost(t, "n1"), "--dry-run")...)
	if strings.Count(out, "all users can read") != 1 {
		t.Errorf("want one warning, got:\n%s", out)
	}
}

func TestUp_ControllerAwaitsEndOfRestore(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1)
	c1 := newHost(t, "c1")
	c1.run("muster", f.arguments(c1, "--create", "--no-start")...)
	must(t, errors.Join(os.RemoveAll(c1.path("ctld")), os.MkdirAll(c1.path("ctld/restoring"), 0o700)))
	f.up(c1).await("muster restore has not finished")
}
