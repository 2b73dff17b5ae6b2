//go:build full

package remote

import (
	"path/filepath"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/images"
)

func TestPortForward_ReachesContainers(t *testing.T) {
	t.Parallel()
	sh := newShell(t, cluster.OrdinaryUser(t))
	if out, err := sh.command("unshare --user --map-root-user --mount true").CombinedOutput(); err != nil {
		t.Skipf("%s cannot use user namespaces: %v: %s", sh.user, err, out)
	}
	layer := images.Layer(t, images.HostFiles(t, filepath.Join(sh.dir, "peer"), "nohup", "sleep"))
	image := images.NewRegistry(t).Push(t, "peer:1", images.New(t, images.Config{}, layer))
	for _, options := range []string{"", "--container-unshare=net"} {
		id, port := sh.startServer("boxed", "--container-image="+image+" --container-workdir="+sh.dir+" --container-env=PATH "+options)
		for _, job := range []string{id, "--container " + id} {
			_, local := sh.forward(job, port)
			sh.expect("echo inside | peer call "+local, "inside")
		}
		pid := sh.run("muster ssh --container " + id + " 'test -w $TMUX_TMPDIR || exit; nohup sleep 600 >/dev/null 2>&1 & echo $!'")
		sh.write("detached", pid)
		sh.run("muster ssh --container " + id + " true; grep -q sleep /proc/" + pid + "/cmdline; scancel " + id)
		sh.awaitDeath("detached")
	}
}
