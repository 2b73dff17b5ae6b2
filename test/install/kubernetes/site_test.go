//go:build full

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/test/framework/checkout"
	"muster/test/framework/kubernetes"
	"muster/test/framework/ociimage"
	"muster/test/framework/poll"
	"muster/test/install/docs"
)

// patience bounds a wait. The kubelet takes over a minute to update a ConfigMap's files.
const patience = 3 * time.Minute

// laptopSetup gives the administrator a key, the chart and the guide's image. A changed host key fails every login.
const laptopSetup = `ln -s %s/packaging .
ctr --namespace k8s.io images tag %s registry.example.org/muster:0.2.0
ssh-keygen -q -t ed25519 -N '' -C '' -f key
sed -i "s|ssh-ed25519 AAAA\.\.\.|$(cat key.pub)|" values.yaml
printf '%%s\n' "IdentityFile $PWD/key" "UserKnownHostsFile $PWD/known_hosts" 'HostKeyAlias muster' \
	'StrictHostKeyChecking accept-new' 'BatchMode yes' 'LogLevel error' 'ConnectTimeout 5' >/etc/ssh/ssh_config`

// site is a Kubernetes, and the steps of the guide that are run on it.
type site struct {
	t     *testing.T
	kube  *kubernetes.Cluster
	guide []docs.Step
}

func startSite(t *testing.T) *site {
	kubernetes.Program(t, "kubelet")
	image := ociimage.Build(t)
	s := &site{t: t, kube: kubernetes.Start(t, ociimage.Save(t, image)), guide: readGuide(t)}
	s.write("values.yaml", guideValues(t, "values.yaml"))
	s.run(fmt.Sprintf(laptopSetup, checkout.Root(t), image))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.kube.Run(`set +e; kubectl get pods -o wide; kubectl exec muster-controller-0 -- sh -c 'sinfo -Nl; squeue; sacct -aX'
				tail volumes/*/alice/*.out; for pod in $(kubectl get pods -o name); do kubectl logs --prefix $pod | grep -v raft: | tail -n 30; done; true`))
		}
	})
	return s
}

func (s *site) write(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.kube.Dir, name), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) run(script string) string {
	s.t.Helper()
	return s.kube.MustRun(s.t, script)
}

// await runs a script until it succeeds, and returns its output.
func (s *site) await(script string) (out string) {
	s.t.Helper()
	err := poll.Succeeds(patience, func() (err error) {
		out, err = s.kube.Run("(" + script + "\n) || { sleep 1; false; }") // kubectl and ssh are expensive
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// command returns the guide's block that contains some words.
func (s *site) command(words string) string {
	s.t.Helper()
	i := slices.IndexFunc(s.guide, func(step docs.Step) bool { return step.Action == docs.Run && strings.Contains(step.Text, words) })
	if i < 0 {
		s.t.Fatalf("the guide has no command with %q", words)
	}
	return strings.TrimSpace(s.guide[i].Text)
}

// upgrade returns the guide's command with more flags.
func (s *site) upgrade(flags string) string {
	return s.command("helm upgrade muster") + " " + flags
}

// install runs the guide's installation, and notes the address for SSH.
func (s *site) install() {
	s.t.Helper()
	s.run(s.command("--install") + "\nkubectl get service muster-login -o jsonpath={.spec.clusterIP} >login-address")
}

// as returns a script that runs another as a user on the login pod.
func as(user, script string) string {
	return fmt.Sprintf("ssh %s@$(cat login-address) bash -e -o pipefail <<'END'\n{ %s\n} </dev/null\nEND", user, script)
}

func alice(script string) string { return as("alice", script) }

func (s *site) expect(script, want string) {
	s.t.Helper()
	if got := s.run(script); got != want {
		s.t.Fatalf("%s\nprinted %q, want %q", script, got, want)
	}
}

// expectFailure runs a script that must fail with some words.
func (s *site) expectFailure(script, words string) {
	s.t.Helper()
	if out, err := s.kube.Run(script); err == nil || !strings.Contains(strings.TrimPrefix(err.Error(), script), words) {
		s.t.Fatalf("want a failure with %q, got: %v\n%s", words, err, out)
	}
}

// awaitNodes waits until sinfo lists exactly these nodes, and all are in service.
func (s *site) awaitNodes(list string) {
	s.t.Helper()
	s.await(alice(fmt.Sprintf(`sinfo -Nl; [ "$(sinfo -h -o %%N)" = '%s' ] && ! sinfo -h -o %%T | grep -vxE 'idle|mixed|allocated'`, list)))
}

func (s *site) awaitControllers() {
	s.t.Helper()
	s.run("kubectl rollout status statefulset/muster-controller")
	s.await(`kubectl exec muster-controller-0 -- muster controllers list | tee /dev/stderr | grep -cE '(leader|follower) +yes.*(leading|following)' | grep -x 3`)
}

// startJob starts a job with an endless step, and returns a function that checks that it has not been disturbed, and
// cancels it.
func (s *site) startJob(node string) (check func()) {
	s.t.Helper()
	id := s.run(alice("sbatch --parsable --no-requeue -w " + node + ` --wrap 'srun sh -c "echo \$\$; exec sleep infinity"'`))
	pid := s.await(alice("grep -x '[0-9]*' slurm-" + id + ".out"))
	return func() {
		s.t.Helper()
		s.run("kubectl exec " + node + " -- test -d /proc/" + pid)
		s.run(alice("squeue -h -j " + id + " -o %T | grep -x RUNNING; scancel " + id))
	}
}

// checkTarget logs how long something took. It allows three times the target, because other tests share the machine.
func (s *site) checkTarget(what string, took, target time.Duration) {
	s.t.Helper()
	s.t.Logf("%s: %.1fs (target %v)", what, took.Seconds(), target)
	if took > 3*target {
		s.t.Errorf("%s took %v, want about %v", what, took, target)
	}
}
