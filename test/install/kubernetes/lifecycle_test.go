//go:build full

package kubernetes

import (
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// TestRelease_SurvivesKubernetesRoutine follows one release from its installation to its deletion. The parts between
// install and the last two begin and end with two idle nodes, so -run can leave them out.
func TestRelease_SurvivesKubernetesRoutine(t *testing.T) {
	s := startSite(t)
	for _, part := range []struct {
		name string
		run  func(*site)
	}{
		{"install", install},
		{"confinement", checkConfinement},
		{"world-writable paths", checkWorldWritablePaths},
		{"interrupted user updates", interruptUserUpdates},
		{"container jobs", runContainerJob},
		{"web and metrics", checkHTTP},
		{"lost controller pods", deleteControllers},
		{"eviction", evictTraining},
		{"scaling", scalePools},
		{"invalid upgrade", upgradeBadly},
		{"upgrade and rollback", upgradeAndRollBack},
		{"replaced pods", replacePods},
		{"forced deletion", deleteByForce},
		{"reinstall", reinstall},
		{"lost controller volumes", loseVolumes},
		{"own secret and names", installWithOwnSecret},
	} {
		if !t.Run(part.name, func(t *testing.T) { part.run(&site{t: t, kube: s.kube, guide: s.guide}) }) {
			return
		}
	}
}

const bothNodes = "muster-cpu-[0-1]"

func install(s *site) {
	s.expectFailure("helm install muster packaging/helm/muster -f values.yaml --set config.policy.ordre=fifo", "ordre")
	s.expect("kubectl get statefulsets -o name", "")

	start := time.Now()
	s.install()
	s.await(alice("sbatch --job-name=first --wrap true"))
	s.checkTarget("helm install to sbatch", time.Since(start), time.Minute)

	s.awaitNodes(bothNodes)
	s.run("exec >/dev/null 2>&1\n" + s.command("port-forward"))
	if got := s.await(s.command("ssh -p") + " | sort"); got != "muster-cpu-0\nmuster-cpu-1" {
		s.t.Errorf("the guide's job printed %q", got)
	}
	s.awaitControllers()
	if out := s.run("kubectl exec muster-controller-0 -- muster doctor"); strings.Contains(out, "NET_ADMIN") || strings.Contains(out, "SYS_PTRACE") {
		s.t.Errorf("the nodes lack a capability:\n%s", out)
	}
	s.expect("kubectl exec muster-login-0 -- su - alice -c 'srun -Q id -un'", "alice")
}

func checkConfinement(s *site) {
	s.expect(`kubectl exec muster-controller-0 -- grep -E '^(Uid|CapBnd)' /proc/1/status | cut -f2`, "681\n0000000000000000")
	s.expect(alice("sinfo -h -o '%c %m'"), "1 2048")
	s.expect(`kubectl get pod muster-cpu-0 muster-login-0 -o jsonpath={..sysctls..value}`, "1024 1024") // the default of some runtimes is 0
	s.run(alice("srun grep job_ /proc/self/cgroup"))
	s.expect(alice(`srun grep -E '^(CapPrm|CapAmb|NoNewPrivs)' /proc/self/status | tr -d '\t\n'`), "CapPrm:0000000000000000CapAmb:0000000000000000NoNewPrivs:1")
	for _, command := range []string{"cat /etc/muster-secrets/login.secret", "srun cat /etc/muster-secrets/compute.secret", "srun cat /etc/muster/certs/key.pem", "srun touch /var/lib/muster/x", "mkdir /home/bob"} {
		s.expectFailure(alice(command), "Permission denied")
	}
	s.expectFailure(alice("scontrol update nodename=muster-cpu-0 state=drain reason=mine"), "Invalid user")
	s.expectFailure(as("root", "true"), "Permission denied (publickey)")
	s.run(alice("srun dd if=/dev/zero of=/dev/shm/large bs=1M count=100; srun -N2 rm -f /dev/shm/large"))
	s.await(alice("getent hosts muster-cpu-0 && srun -N2 getent hosts muster-cpu-0 muster-cpu-1 muster-login-0"))
	s.run("ssh -tt alice@$(cat login-address) tty")
}

// All users can write to the image's working directory, and to the place where its link for the agent's socket leads.
func checkWorldWritablePaths(s *site) {
	for _, pod := range []string{"muster-cpu-0", "muster-login-0"} {
		if dir := s.run("kubectl exec " + pod + " -- pwd"); dir != "/" {
			s.t.Errorf("root works in %s on %s", dir, pod)
		}
	}
	// Without controllers, users can log in before the agent listens.
	s.run(`kubectl scale statefulset muster-controller --replicas=0
		kubectl wait --for=delete pod -l app.kubernetes.io/component=controller --timeout=2m; kubectl delete pod muster-login-0`)
	socket := s.await("ssh -n alice@$(kubectl get pod muster-login-0 -o jsonpath={.status.podIP}) readlink -m /run/muster/agent.sock")
	if socket != "/run/muster/agent.sock" {
		s.t.Errorf("commands connect to %s", socket)
	}
	s.run("kubectl scale statefulset muster-controller --replicas=3")
	s.awaitControllers()
	s.awaitNodes(bothNodes)
}

// A loop that had ended would leave revoked keys valid. It starts again by applying the users.
func interruptUserUpdates(s *site) {
	s.run(`kubectl exec muster-login-0 -- bash -ec 'chown alice /home; rm /etc/ssh/keys/alice; until pkill -x sleep; do :; done'`)
	s.await(alice("true"))
	s.expectFailure(alice("mv /home/alice /home/other"), "Permission denied")
}

// The runtime's default seccomp profile forbids pivot_root(2).
func runContainerJob(s *site) {
	s.run(alice(`mkdir rootfs; cp --parents /bin/{sh,cat,ls} $(ldd /bin/{sh,cat,ls} | grep -o '/lib[^ ]*') rootfs; echo inside >rootfs/marker`))
	s.expect(alice(`srun -N2 --container-image=./rootfs sh -c 'cat /../marker && ! ls /../etc/muster-chart 2>/dev/null'`), "inside\ninside")
}

func checkHTTP(s *site) {
	token := s.run(alice("scontrol token | cut -d= -f2"))
	s.run(`address=$(kubectl get service muster-web -o jsonpath={.spec.clusterIP})
		curl -fsS --insecure -H 'Authorization: Bearer ` + token + `' https://$address:6820/api/v1/session | grep alice`)
	s.expect(`kubectl get pods -o jsonpath='{range .items[*]}{.status.podIP}:{.metadata.annotations.prometheus\.io/port}{"\n"}{end}' |
		grep -v ':$' | while read -r target; do curl -fsS -o /dev/null -w %{http_code}, http://$target/metrics; done`, strings.Repeat("200,", 5))
}

func deleteControllers(s *site) {
	s.await("kubectl get poddisruptionbudget muster-controller -o jsonpath={..disruptionsAllowed} | grep -x 1")
	check := s.startJob("muster-cpu-0")
	for _, pods := range []string{
		`$(kubectl exec muster-controller-0 -- muster controllers list | awk '$3 == "leader" { print $1 }')`,
		"-l app.kubernetes.io/component=controller",
	} {
		held := s.run(alice("sbatch --parsable --hold --wrap true"))
		start := time.Now()
		s.run("kubectl delete pod " + pods)
		s.await(alice("scontrol release " + held))
		s.t.Logf("deleting %s interrupted changes for at most %.1fs", pods, time.Since(start).Seconds())
		s.await(alice("sacct -nX -j " + held + " -o state | grep COMPLETED"))
		s.awaitControllers()
	}
	check()
}

// training counts steps on each node, and saves only when it is warned.
const training = `cat >train.sh <<'EOF'
#!/bin/bash
step=$(cat saved 2>/dev/null || echo 0)
trap '[ $SLURM_PROCID != 0 ] || echo $step >saved; exit' USR1
[ $SLURM_PROCID != 0 ] || echo "attempt ${SLURM_RESTART_COUNT:-0} from step $step"
until [ -e finish ]; do sleep 0.2; step=$((step + 1)); done
EOF
rm -f saved finish train.out
sbatch --parsable --output=train.out --open-mode=append --checkpoint-signal=USR1@60 --on-node-fail=restart-job `

func evictTraining(s *site) {
	id := s.run(alice(training + "--nodes=2 --wrap 'srun bash train.sh'"))
	s.await(alice("grep 'attempt 0 from step 0' train.out"))
	old := s.run("kubectl get pod muster-cpu-1 -o jsonpath={.metadata.uid}")
	s.run(`echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "muster-cpu-1"}}' |
		kubectl create --raw /api/v1/namespaces/default/pods/muster-cpu-1/eviction -f -`)
	s.await("! kubectl get pod muster-cpu-1 -o yaml | grep " + old)
	ended := time.Now()
	saved := s.run(alice("grep -x '[1-9][0-9]*' saved"))
	s.await(alice("grep -x 'attempt 1 from step " + saved + "' train.out"))
	s.checkTarget("the pod's end to the job's restart", time.Since(ended), 30*time.Second)
	s.run(alice("touch finish"))
	s.await(alice("sacct -nX -j " + id + " -o state | grep COMPLETED"))
	s.awaitNodes(bothNodes)
}

// smallPods lets the nodes of further pools share the site's only host.
const smallPods = " --set poolDefaults.resources.limits.cpu=1 --set poolDefaults.resources.limits.memory=2Gi"

func scalePools(s *site) {
	check := s.startJob("muster-cpu-0")
	s.run(s.upgrade("--set pools.cpu.replicas=3 --set pools.old.replicas=1" + smallPods))
	s.awaitNodes("muster-cpu-[0-2],muster-old-0")

	// One upgrade shrinks a pool under a job, removes a second, and adds a third, to which the job moves.
	id := s.run(alice(training + "--exclude=muster-cpu-[0-1] --constraint=cpu --wrap 'srun bash train.sh'"))
	s.await(alice("grep 'attempt 0 from step 0' train.out"))
	s.run(s.upgrade("--set pools.new.replicas=1 --set 'pools.new.node.features={cpu}'" + smallPods))
	s.expect(alice("sinfo -h -o %N"), "muster-cpu-[0-1],muster-new-0")
	s.await(alice(`grep -x "attempt 1 from step $(cat saved)" train.out`))
	s.expect("kubectl get pod muster-new-0 -o jsonpath={..restartCount}", "0")
	s.run(alice("touch finish"))
	s.await(alice("sacct -nX -j " + id + " -o state | grep COMPLETED"))

	s.run("kubectl exec muster-controller-0 -- scontrol create reservation=kept nodes=muster-new-0 users=alice starttime=now duration=60")
	s.expectFailure(s.upgrade(""), "are in a reservation")
	s.run("kubectl exec muster-controller-0 -- scontrol delete reservation=kept")

	// A removed node's name can be used again.
	s.run(s.upgrade("--set pools.cpu.replicas=3"))
	s.awaitNodes("muster-cpu-[0-2]")
	s.run(s.upgrade(""))
	s.awaitNodes(bothNodes)
	check()
}

// snapshot prints the configuration, and the versions of the pods' templates.
const snapshot = `kubectl exec muster-controller-0 -- muster conf history
kubectl get statefulsets -o jsonpath={..generation}; kubectl get configmap muster -o jsonpath={..resourceVersion}`

func upgradeBadly(s *site) {
	before := s.run(snapshot)
	s.expectFailure(s.upgrade("--set pools.cpu.replicas=3 --set config.policy.order=sideways"), "sideways")
	s.expectFailure(s.upgrade("--set pools.cpu.replicas=3 --set config.name=other"), "the cluster name cannot be changed")
	s.expect(snapshot, before)
}

func upgradeAndRollBack(s *site) {
	const pods = "kubectl get pods muster-cpu-0 muster-cpu-1 muster-login-0 -o jsonpath='{.items[*].metadata.uid} {..restartCount}'"
	check := s.startJob("muster-cpu-0")
	before := s.run(pods)
	revision := s.run("helm history muster | awk '/deployed/ { print $1 }'")
	s.run("ctr --namespace k8s.io images tag registry.example.org/muster:0.2.0 registry.example.org/muster:next")
	s.run(s.upgrade(`--set image.tag=next --set config.timers.node_timeout=7m ` +
		`--set users.backup.uid=2002 --set "users.backup.sshKeys={$(cat key.pub)}" ` + // the image has an account of this name
		`--set users.bob.uid=2001 --set users.bob.admin=true --set "users.bob.sshKeys={$(cat key.pub)}"`))
	s.run(alice("scontrol show config | grep 'SlurmdTimeout *= 420'"))

	// Every submission during the controllers' restarts succeeds, and is kept.
	s.run("kubectl rollout status statefulset/muster-controller >/dev/null &\nwhile kill -0 $! 2>/dev/null; do\n" +
		alice("sbatch --parsable --hold --job-name=rolling --wrap true >>submitted; sleep 1") + "\ndone")
	s.awaitControllers()
	s.run(alice("diff submitted <(squeue -h --name=rolling --sort=i -o %i); scancel --name=rolling"))

	s.await("kubectl exec muster-cpu-1 -- id bob")
	s.await(as("bob", "true"))
	s.expect(as("bob", "srun -w muster-cpu-1 id -un"), "bob")
	s.run(as("bob", "scontrol update nodename=muster-cpu-1 comment=administered"))
	s.expect(as("backup", "id -u"), "2002")

	s.run("helm rollback muster " + revision)
	s.run(alice("scontrol show config | grep 'SlurmdTimeout *= 300'"))
	s.awaitControllers()
	s.await("kubectl exec muster-login-0 -- id -u backup | grep -x 34")
	s.expectFailure(as("backup", "true"), "Permission denied (publickey)")
	s.expect(pods, before)
	check()
}

func replacePods(s *site) {
	s.run("sed -i s/2Gi/1Gi/ values.yaml\n" + s.upgrade(""))
	s.run(s.command("state=drain"))
	s.run("kubectl delete pod muster-login-0 muster-cpu-1") // lower limits are no reason to drain
	s.awaitNodes(bothNodes)                                 // with the same host key
	s.expect(alice("srun -N2 true; sinfo -hN -o %m"), "1024\n1024")
}

// shortFence keeps the wait for jobs on lost nodes short.
const shortFence = "config: {timers: {node_timeout: 30s}}"

func deleteByForce(s *site) {
	s.write("fence.yaml", shortFence)
	s.run(s.upgrade("-f fence.yaml"))
	id := s.run(alice(training + "--nodes=2 --wrap 'srun bash train.sh'"))
	s.await(alice("grep 'attempt 0 from step 0' train.out"))
	// With its daemon stopped, the node can say nothing, like one whose host is lost.
	s.run("kubectl exec muster-cpu-1 -- pkill -STOP -x musterd; kubectl delete pod muster-cpu-1 --force --grace-period=0")
	s.await(alice("grep 'attempt 1 from' train.out"))
	s.run(alice("touch finish"))
	s.await(alice("sacct -nX -j " + id + " -o state | grep COMPLETED"))
	s.awaitNodes(bothNodes)
}

func reinstall(s *site) {
	s.write("values.yaml", strings.Replace(s.run("cat values.yaml"), "replicas: 2", "replicas: 2\n    graceSeconds: 5", 1)+"\n"+shortFence)
	s.run(s.upgrade("") + "\nkubectl delete pod muster-cpu-1")
	s.awaitNodes(bothNodes)
	const history = "sacct -nX -S now-1days -s COMPLETED -E now -o jobid,jobname,end"
	held := s.run(alice("sbatch --parsable --hold --nodes=2 --wrap 'srun true'"))
	running := s.run(alice(training + "--nodelist=muster-cpu-1 --wrap 'srun bash train.sh'"))
	s.await(alice("grep 'attempt 0 from step 0' train.out"))
	before := s.run(alice(history))
	if !strings.Contains(before, "first") {
		s.t.Fatalf("the history lacks the first job:\n%s", before)
	}
	s.run(s.command("helm uninstall") + "\nkubectl wait --for=delete pod -l app.kubernetes.io/component!=hook --timeout=3m")
	s.install()
	s.awaitNodes(bothNodes)
	s.expect(alice(history), before)
	s.await(alice("grep 'attempt 1 from' train.out"))
	s.run(alice("touch finish; scontrol release " + held))
	s.await(alice("sacct -nX -j " + held + "," + running + " -o state | grep -c COMPLETED | grep -x 2"))
}

func loseVolumes(s *site) {
	const controllers = " -l app.kubernetes.io/component=controller"
	s.run("kubectl scale statefulset muster-controller --replicas=0; kubectl delete pvc" + controllers + "; kubectl scale statefulset muster-controller --replicas=3")
	for _, pod := range []string{"muster-controller-1", "muster-controller-2", "muster-controller-0"} {
		s.await("kubectl logs " + pod + " | grep 'run muster restore'")
	}
	s.run("kubectl logs muster-controller-0 | grep 'do not create it again'; kubectl exec muster-controller-0 -- test ! -e /var/lib/muster/controller/certs")

	s.run(s.command("helm uninstall") + "\n" + s.command("kubectl delete pvc"))
	s.expect("kubectl get pvc,secret,configmap,job,role,rolebinding -o name", "configmap/kube-root-ca.crt")
}

func installWithOwnSecret(s *site) {
	s.run(cluster.BinDir(s.t) + `/muster secrets generate --cluster mine secrets
		ssh-keygen -q -t ed25519 -N '' -f secrets/ssh_host_ed25519_key
		kubectl create namespace hpc
		kubectl --namespace hpc create secret generic mine --from-file secrets
		helm install lab packaging/helm/muster --namespace hpc -f values.yaml --set existingSecret=mine,config.name=mine \
			--set sharedVolumes.data.mountPath=/data,sharedVolumes.data.size=1Gi
		kubectl --namespace hpc get service lab-login -o jsonpath={.spec.clusterIP} >login-address
		echo "muster $(cat secrets/ssh_host_ed25519_key.pub)" >known_hosts`)
	s.awaitNodes("lab-cpu-[0-1]")
	s.await(alice("srun -N2 getent hosts lab-cpu-0 lab-cpu-1"))
	s.expect(alice("stat -c %a /home /data"), "755\n1777")
}
