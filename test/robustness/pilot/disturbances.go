package pilot

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/cmd/muster/dev/hardware"
	"muster/test/robustness/pilot/check"
)

// disturbance is something that happens while jobs run.
type disturbance struct {
	name       string
	effect     check.Effect // the most that it may do to the jobs on its node
	everywhere bool         // it is not aimed at one node
	aimsAt     trait        // of the job whose node it hits
	needsSite  bool
	suspect    bool // noise that Muster cannot tell from the cause of a crash
	delays     bool // see check.Event for this and the following
	restarts   bool
	silences   bool
	causes     []string
	// apply causes the disturbance and ends it. aim is a process on e.Node, if any job runs.
	apply func(d *driver, e *check.Event, aim check.Process) error
}

const (
	blip = 4 * time.Second // the length of noise; the health checks notice it
	// outage is the length of a real fault: longer than a lease, and shorter than node_timeout.
	outage = 14 * time.Second
	// longOutage is the time in which a switch or a server reboots. It is shorter than node_timeout too.
	longOutage = 70 * time.Second
)

// Causes of incidents.
var (
	unhealthy   = []string{"health_check", "drain"} // a check drains a node whose jobs can go on
	rebooted    = []string{"not_responding", "reboot"}
	partitioned = []string{"not_responding", "freeze"}
	drained     = []string{"drain"}
)

var disturbances = []*disturbance{
	// Noise.
	{name: "mount-stall", everywhere: true, suspect: true, delays: true, causes: unhealthy, apply: stallMounts},
	{name: "slow-directory", everywhere: true, needsSite: true, delays: true, apply: impairDirectory(true, 500*time.Millisecond)},
	{name: "absent-directory", everywhere: true, needsSite: true, delays: true, apply: impairDirectory(false, 0)},
	{name: "port-flap", suspect: true, causes: unhealthy, apply: flicker(hardware.IBDown)},
	{name: "blocked-query", suspect: true, aimsAt: usesGPUs, delays: true, causes: unhealthy, apply: flicker(hardware.GPUHang)},
	{name: "throttling", aimsAt: usesGPUs, apply: flicker(hardware.Thermal)},
	{name: "slow-fabric", aimsAt: usesGPUs, apply: flicker(hardware.FabricSlow)},
	{name: "slow-nvml", aimsAt: usesGPUs, delays: true,
		apply: onNode("pkill -STOP -P $noded -f gpu-monito[r]\nsleep 8\npkill -CONT -P $noded -f gpu-monito[r] || :")},
	{name: "full-tmp", needsSite: true, apply: onNode("! cat /dev/zero >/tmp/full\nsleep 7\nrm /tmp/full")},
	{name: "cleared-tmp", needsSite: true, apply: onNode("find /tmp -mindepth 1 -delete\nsleep 2")},
	{name: "ssh-logout", needsSite: true, apply: logInAndOut},
	{name: "stalled-leader", everywhere: true, delays: true, apply: stallController(0)},
	{name: "stalled-follower", everywhere: true, delays: true, apply: stallController(1)},
	{name: "network-outage", everywhere: true, delays: true, silences: true, causes: partitioned, apply: disconnectAll},
	{name: "controller-outage", everywhere: true, delays: true, causes: []string{"freeze"}, apply: rebootControllers},

	// Real faults.
	{name: "fatal-xid", effect: check.Kills, aimsAt: usesGPUs, causes: unhealthy, apply: breakGPUs},
	{name: "dead-link", effect: check.Kills, causes: unhealthy, apply: breakLink},
	{name: "fatal-flap", effect: check.Kills, causes: unhealthy, apply: flapFatally},
	{name: "failed-disk", effect: check.Kills, causes: unhealthy, apply: breakDisk},
	{name: "power-loss", effect: check.Kills, delays: true, silences: true, causes: rebooted, apply: cutPower},
	{name: "partitioned-node", effect: check.Kills, delays: true, silences: true, causes: partitioned, apply: disconnect},
	{name: "leader-loss", everywhere: true, delays: true, apply: killLeader},

	// Administration.
	{name: "reconfiguration", everywhere: true, apply: reconfigure},
	{name: "daemon-restart", everywhere: true, restarts: true, apply: restartDaemons},
	{name: "daemon-stop", delays: true, silences: true, apply: stopNoded},
	{name: "reboot", effect: check.Kills, needsSite: true, delays: true, silences: true, causes: rebooted, apply: reboot},
	{name: "drain", effect: check.Warns, causes: drained,
		apply: asAdmin("scontrol update NodeName=$node State=DRAIN Reason=cable\nsleep 6\nscontrol update NodeName=$node State=RESUME")},
	{name: "maintenance", effect: check.Warns, causes: drained,
		apply: asAdmin("scontrol create reservation ReservationName=work Nodes=$node Users=root StartTime=now+3 Duration=5 Flags=MAINT,IGNORE_JOBS\n" +
			"sleep 7\nscontrol delete ReservationName=work")},
	{name: "group-change", everywhere: true, needsSite: true, apply: changeGroup},
	{name: "quota-change", everywhere: true, delays: true,
		apply: asAdmin("sacctmgr -i modify account owners,guests set GrpTRES=gres/gpu=1\nsleep 3\nsacctmgr -i modify account owners,guests set GrpTRES=gres/gpu=-1")},
	{name: "required-version", apply: requireVersion},
	{name: "support-bundle", apply: asAdmin("muster doctor --bundle $dir/bundle --node $node --force\nsleep 2")},
	{name: upgradeName, everywhere: true, needsSite: true, restarts: true, apply: advanceUpgrade},
	{name: "backup", everywhere: true, apply: asAdmin("muster backup --no-certs --force $dir/backup")},

	// Other users.
	{name: "reclaim", apply: reclaim(false)},
	{name: "selfish-update", apply: reclaim(true)},
	{name: "blocked-gpus", apply: blockGPUs},
	{name: "queue-flood", everywhere: true, apply: asUser(`
flood() { sbatch -A other -J flood --begin=now+1hour "$@" --wrap true; }
flood --array=1-50000
while ((SECONDS < 5)); do flood; done
scancel -n flood`)},
	{name: "api-flood", everywhere: true, apply: asUser(`
export $(scontrol token)
timeout 6 curl -sk -Z --parallel-max 32 -H @<(echo "X-SLURM-USER-TOKEN: $SLURM_JWT") "$url/slurm/v0.0.44/jobs?n=[1-1000000]" >/dev/null || [ $? = 124 ]`)},
	{name: "disk-filler", needsSite: true, apply: fillDisk},
}

type action = func(*driver, *check.Event, check.Process) error

// onNode returns an action that runs a script as root on the disturbed node.
func onNode(script string) action {
	return func(d *driver, e *check.Event, _ check.Process) error { return d.root(e.Node, "%s", script) }
}

// asAdmin returns an action that runs a script, in which $node is the disturbed node.
func asAdmin(script string) action {
	return func(d *driver, e *check.Event, _ check.Process) error { return d.admin("node=%s\n%s", e.Node, script) }
}

// asUser returns an action that runs a script, in which $url is the address of the REST API.
func asUser(script string) action {
	return func(d *driver, _ *check.Event, _ check.Process) error {
		_, err := d.as(d.layout.Users[0], "url=%s\n%s", d.layout.URL, script)
		return err
	}
}

// lasting switches a condition on, and off again after a time.
func lasting(length time.Duration, set func(on bool) error) error {
	if err := set(true); err != nil {
		return err
	}
	time.Sleep(length)
	return set(false)
}

func stallMounts(d *driver, _ *check.Event, _ check.Process) error {
	return lasting(2*blip, func(on bool) (err error) {
		for _, node := range nodes {
			err = errors.Join(err, d.backend.SetMountStalled(node, on))
		}
		return err
	})
}

func impairDirectory(running bool, latency time.Duration) action {
	return func(d *driver, e *check.Event, _ check.Process) error {
		e.Offline = !running
		site := d.backend.(Site)
		if err := site.SetDirectory(running, latency); err != nil {
			return err
		}
		err := d.submitSweep("")
		time.Sleep(2 * blip)
		return errors.Join(err, site.SetDirectory(true, 0))
	}
}

// submitSweep submits short tasks, which are launched while a disturbance lasts or just as it ends. They
// require the node, unless that is "".
func (d *driver) submitSweep(node string) error {
	j := d.newServant(gpusPerNode, ordinary(either(node == reservedNode, "reservation", "gpus")))
	if node != "" {
		j.requireNode(node)
	}
	return errors.Join(d.release(j), d.submit(j))
}

// inject gives the disturbed node a fault. A fault of GPUs hits one of the aim's and its neighbor.
func (d *driver) inject(e *check.Event, aim check.Process, fault hardware.Fault) error {
	machine := d.backend.Machine(e.Node)
	if !fault.Kind.AffectsGPU() {
		return machine.Inject(fault)
	}
	first := 0
	if len(aim.GPUs) > 0 {
		first = int(aim.GPUs[0][0] - '0')
	}
	for _, fault.GPU = range []int{first, first ^ 1} {
		e.GPUs = append(e.GPUs, fmt.Sprint(fault.GPU))
		if err := machine.Inject(fault); err != nil {
			return err
		}
	}
	return nil
}

// flicker returns an action that gives the hardware a fault for a moment.
func flicker(kind hardware.Kind) action {
	return func(d *driver, e *check.Event, aim check.Process) error {
		err := d.inject(e, aim, hardware.Fault{Kind: kind})
		time.Sleep(blip)
		return errors.Join(err, d.backend.Machine(e.Node).Clear())
	}
}

// logInAndOut logs the owner of a job in to its node. The job keeps a file in /dev/shm, which logind
// would remove ten seconds after the logout.
func logInAndOut(d *driver, e *check.Event, _ check.Process) error {
	c := ordinary("cpus")
	c[program] = &entry{name: c[program].name, script: `: >/dev/shm/$name
finish() { rm /dev/shm/$name || note misplaced; note finished; exit 0; }`}
	j := d.newServant(1, c)
	if err := d.submit(j); err != nil {
		return err
	}
	if d.awaitStarts(roundPatience, j) {
		node, err := d.as(j.plan.User, "node=$(squeue -h -n %s -o %%N)\nssh $node true\nsleep 12\necho $node", j.plan.Name)
		if err != nil {
			return err
		}
		e.Node = node
	}
	return d.release(j)
}

func breakGPUs(d *driver, e *check.Event, aim check.Process) error {
	if err := d.inject(e, aim, hardware.Fault{Kind: hardware.Xid, Xid: hardware.XidFallenOffBus}); err != nil {
		return err
	}
	return d.repairLater(e, e.GPUs...)
}

func breakLink(d *driver, e *check.Event, aim check.Process) error {
	if err := d.inject(e, aim, hardware.Fault{Kind: hardware.IBDown}); err != nil {
		return err
	}
	return d.repairLater(e, "link")
}

// flapFatally takes a link down for an instant, which crashes the programs that are using it.
func flapFatally(d *driver, e *check.Event, aim check.Process) error {
	symptom := "broken/" + e.Node + ".once"
	if err := errors.Join(d.inject(e, aim, hardware.Fault{Kind: hardware.LinkFlap}), d.write(symptom, "")); err != nil {
		return err
	}
	time.Sleep(2 * blip)
	return os.Remove(d.local(symptom))
}

func breakDisk(d *driver, e *check.Event, aim check.Process) error {
	if err := d.inject(e, aim, hardware.Fault{Kind: hardware.DiskError}); err != nil {
		return err
	}
	if err := d.repairLater(e); err != nil {
		return err
	}
	return d.admin("muster health clear %s", e.Node) // the last step of replacing a disk
}

// repairLater lets the programs that use the broken devices of a node notice them, and offers jobs to the node
// once Muster reports the fault. Then it repairs the hardware, as a technician would.
func (d *driver) repairLater(e *check.Event, devices ...string) error {
	symptom := "broken/" + e.Node
	if err := d.write(symptom, strings.Join(devices, "\n")); err != nil {
		return err
	}
	if !d.await(patience, func() bool { return d.admin("sinfo -h -R -n %s | grep -q .", e.Node) == nil }) {
		return fmt.Errorf("sinfo -R does not show the fault of %s", e.Node)
	}
	e.Reported = time.Now()
	if err := d.submitSweep(e.Node); err != nil {
		return err
	}
	time.Sleep(outage / 2)
	e.Repaired = time.Now()
	return errors.Join(os.Remove(d.local(symptom)), d.backend.Machine(e.Node).Clear())
}

func cutPower(d *driver, e *check.Event, _ check.Process) error {
	if err := d.backend.PowerOff(e.Node); err != nil {
		return err
	}
	time.Sleep(outage / 2)
	return d.boot(e.Node)
}

func reboot(d *driver, e *check.Event, _ check.Process) error {
	if err := d.backend.(Site).Shutdown(e.Node); err != nil {
		return err
	}
	return d.boot(e.Node)
}

// boot switches on a node for which jobs are waiting.
func (d *driver) boot(node string) error {
	return errors.Join(d.submitSweep(node), d.backend.PowerOn(node))
}

func disconnect(d *driver, e *check.Event, _ check.Process) error {
	e.Drops = true
	return lasting(outage, func(on bool) error { return d.backend.SetConnected(e.Node, !on) })
}

// disconnectAll cuts all nodes off, as the reboot of their switch does.
func disconnectAll(d *driver, e *check.Event, _ check.Process) error {
	e.Drops = true
	e.ExpiresLeases = true
	return lasting(longOutage, func(on bool) (err error) {
		for _, node := range nodes {
			err = errors.Join(err, d.backend.SetConnected(node, !on))
		}
		return err
	})
}

func rebootControllers(d *driver, e *check.Event, _ check.Process) error {
	e.ExpiresLeases = true
	e.Leaderless = true
	return lasting(longOutage, func(on bool) (err error) {
		for _, host := range controllers {
			err = errors.Join(err, either(on, d.backend.PowerOff, d.backend.PowerOn)(host))
		}
		return err
	})
}

var primaryPattern = regexp.MustCompile(`\(primary\) at (\w+)`)

func (d *driver) leader() (string, error) {
	out, err := d.as(d.layout.Users[0], "scontrol ping")
	match := primaryPattern.FindStringSubmatch(out)
	if match == nil {
		return "", errors.Join(err, fmt.Errorf("scontrol ping names no leader: %s", out))
	}
	return match[1], nil
}

func killLeader(d *driver, _ *check.Event, _ check.Process) error {
	leader, err := d.leader()
	if err != nil {
		return err
	}
	if err := d.backend.PowerOff(leader); err != nil {
		return err
	}
	time.Sleep(outage / 2)
	return d.backend.PowerOn(leader)
}

// stallController returns an action that stops the controller at an offset from the leader for longer than a lease.
func stallController(offset int) action {
	return func(d *driver, _ *check.Event, _ check.Process) error {
		leader, err := d.leader()
		if err != nil {
			return err
		}
		host := controllers[(slices.Index(controllers, leader)+offset)%len(controllers)]
		return lasting(outage, func(on bool) error {
			return d.backend.SignalController(host, either(on, syscall.SIGSTOP, syscall.SIGCONT))
		})
	}
}

func reconfigure(d *driver, _ *check.Event, _ check.Process) error {
	return d.admin(`sed -i '/^min_job_age/d; /^\[timers\]/a min_job_age = "%ds"' %[2]s
muster conf apply %[2]s
sleep 2`, 301+len(d.run.Events), d.layout.ConfigFile)
}

// requireVersion requires a kernel that the disturbed node lacks, for a while.
func requireVersion(d *driver, e *check.Event, _ check.Process) error {
	return d.admin(`cp %[2]s $dir/require.toml
printf '[[health.require]]\nnodes = "%[1]s"\nkernel = ["0"]\n' >>$dir/require.toml
muster conf apply $dir/require.toml
muster health %[1]s | grep -q 'instead of 0'
sleep 6
muster conf apply %[2]s`, e.Node, d.layout.ConfigFile)
}

func stopNoded(d *driver, e *check.Event, _ check.Process) error {
	return lasting(outage, func(on bool) error { return d.backend.ControlNoded(either(on, "stop", "start"), e.Node) })
}

func restartDaemons(d *driver, _ *check.Event, _ check.Process) error {
	leader, err := d.leader()
	if err != nil {
		return err
	}
	for _, host := range append(slices.Clone(nodes), leader) {
		if err := d.backend.RestartDaemon(host); err != nil {
			return err
		}
	}
	return nil
}

// changeGroup adds a user to a group or removes it, while a job of that user waits for long enough that
// it must get the new groups.
func changeGroup(d *driver, _ *check.Event, _ check.Process) error {
	const wait = 80 * time.Second
	j := d.newServant(1, ordinary("cpus"), fmt.Sprint("--begin=now+", wait.Seconds()))
	j.plan.NotBefore = time.Now().Add(wait)
	j.plan.User = d.layout.Users[0]
	if err := errors.Join(d.release(j), d.submit(j)); err != nil {
		return err
	}
	d.member = !d.member
	changed := time.Now()
	if err := d.backend.(Site).SetMember(j.plan.User, d.member); err != nil {
		return err
	}
	return d.noteGroups(j.plan.User, changed)
}

// reclaim returns an action in which a guest borrows the free GPUs of a node, and an owner then asks for all
// that are borrowed there. A selfish guest first tries to make its job unreclaimable.
func reclaim(selfish bool) action {
	return func(d *driver, e *check.Event, _ check.Process) error {
		processes, err := d.running(0)
		if err != nil {
			return err
		}
		load := countByNode(processes)
		borrowed := d.borrowedGPUs(processes)
		e.Node = slices.MaxFunc(nodes[:len(nodes)-1], func(a, b string) int { // the last node is reserved
			return cmp.Or(borrowed[a]-borrowed[b], load[b]-load[a])
		})
		guest := d.newServant(gpusPerNode, ordinary("borrowing"))
		guest.requireNode(e.Node)
		if err := d.submit(guest); err != nil {
			return err
		}
		d.awaitStarts(blip/2, guest)
		if selfish {
			guest.plan.Recovers = false
			if _, err := d.as(guest.plan.User, "for id in $(squeue -h -t R -n %s -o %%i); do scontrol update JobId=$id Requeue=0 || :; done", guest.plan.Name); err != nil {
				return err
			}
		}
		if processes, err = d.running(0); err != nil {
			return err
		}
		if processes, err = d.withoutVictims(processes); err != nil {
			return err
		}
		claim := d.borrowedGPUs(processes)[e.Node]
		if claim == 0 {
			return d.release(guest)
		}
		return errors.Join(d.claim(claim, e.Node), d.release(guest))
	}
}

// claim has an owner ask for GPUs of a node, which it must get in time.
func (d *driver) claim(gpus int, node string) error {
	owner := d.newServant(gpus, ordinary())
	owner.requireNode(node)
	owner.plan.Team = "lab"
	if err := d.submit(owner); err != nil {
		return err
	}
	owner.plan.Deadline = owner.plan.Submitted.Add(check.ReclaimTime)
	d.awaitStarts(check.ReclaimTime, owner)
	return d.release(owner)
}

// blockGPUs has a guest take all memory of a node but none of its GPUs, and an owner then ask for one.
func blockGPUs(d *driver, e *check.Event, _ check.Process) error {
	guest := d.newServant(1, ordinary("borrowing", "cpus"), "--mem=0")
	guest.plan.Components[0].PerNode.MemoryMB = memoryPerNode
	if err := d.submit(guest); err != nil {
		return err
	}
	d.awaitStarts(blip, guest)
	processes, err := d.running(0)
	if err != nil {
		return err
	}
	if processes, err = d.withoutVictims(processes); err != nil {
		return err
	}
	if at := slices.IndexFunc(processes, func(p check.Process) bool { return p.Job == guest.plan.Name }); at >= 0 {
		e.Node = processes[at].Node
		err = d.claim(1, e.Node)
	}
	return errors.Join(err, d.release(guest))
}

// withoutVictims drops the processes of jobs that are already being preempted, or have just been. Their GPUs go to
// the job that they were preempted for.
func (d *driver) withoutVictims(processes []check.Process) ([]check.Process, error) {
	rows, err := d.rows(3, "squeue -h -t R,CG -O 'Name:|,State:|,PreemptTime:'")
	isVictim := map[string]bool{}
	for _, row := range rows {
		isVictim[row[0]] = isVictim[row[0]] || row[1] != "RUNNING" || row[2] != "N/A"
	}
	return slices.DeleteFunc(processes, func(p check.Process) bool {
		victim, holdsNodes := isVictim[p.Job]
		return victim || !holdsNodes
	}), err
}

// borrowedGPUs counts, by node, the GPUs that an owner can reclaim from processes.
func (d *driver) borrowedGPUs(processes []check.Process) map[string]int {
	counts := map[string]int{}
	for _, p := range processes {
		if c := d.job(p.Job).combination; c.has(borrows) && !c.has(final) {
			counts[p.Node] += len(p.GPUs)
		}
	}
	return counts
}

// fillDisk runs a job that fills its node's /tmp for some seconds, through its error file, because it has another /tmp itself.
func fillDisk(d *driver, e *check.Event, _ check.Process) error {
	c := ordinary("cpus")
	c[program] = &entry{name: c[program].name, script: `finish() { cat /dev/zero >&2; for _ in {1..14}; do note beat; sleep 0.5; done; : >/tmp/full-$SLURM_JOB_ID; note finished; exit 0; }`}
	j := d.newServant(1, c, "--mem=500M", "--error=/tmp/full-%j")
	j.plan.Components[0].PerNode.MemoryMB = 500
	if err := d.submit(j); err != nil {
		return err
	}
	d.awaitStarts(patience, j)
	node, err := d.as(j.plan.User, "squeue -h -n %s -o %%N", j.plan.Name)
	e.Node = node
	return errors.Join(err, d.release(j), d.awaitEnds(patience, []*job{j}))
}
