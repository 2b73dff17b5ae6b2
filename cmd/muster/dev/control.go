package dev

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"muster/api"
	"muster/internal/dirtree"

	"golang.org/x/sys/unix"

	"muster/internal/portfilter"
)

// exitTimeout is how long to wait for a killed process to disappear.
const exitTimeout = 10 * time.Second

// nodeVariable is the environment variable that tags a daemon and its descendants, so that they
// can be found.
const nodeVariable = "MUSTER_DEV_NODE"

// start launches a daemon in its own session, so that it outlives this command. It does nothing if
// the daemon is running.
func (c *Cluster) start(d *Daemon, extraArgs ...string) error {
	if _, running := c.process(d); running {
		return nil
	}
	if err := c.endSilence(d); err != nil {
		return err
	}
	log, err := os.OpenFile(c.logPath(d), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	args := append(d.Args[:len(d.Args):len(d.Args)], extraArgs...)
	if d.Kind == kindNode {
		hardwareArgs, err := c.prepareHardware(d)
		if err != nil {
			return err
		}
		args = slices.Concat(args, hardwareArgs, []string{"--boot-id", d.BootID})
	}
	programs, err := c.daemonPrograms()
	if err != nil {
		return fmt.Errorf("provide the Slurm commands: %w", err)
	}
	cmd := exec.Command(filepath.Join(programs, "musterd"), args...)
	cmd.Dir = c.daemonDir(d)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.Env = append(daemonEnvironment(d), c.marker(d), programsVariable+"="+c.programs)
	if d.Kind == kindController { // for the programs that it runs
		cmd.Env = append(cmd.Env, api.SocketEnv+"="+c.LoginSocket())
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	launch := cmd.Start
	if d.Kind == kindNode {
		launch = func() error { return c.withHostsFile(cmd.Start) }
	}
	if err := launch(); err != nil {
		return fmt.Errorf("%s %s: %w", d.Kind, d.Name, err)
	}
	p, err := readProcess(cmd.Process.Pid)
	if err != nil {
		return fmt.Errorf("%s %s: %w", d.Kind, d.Name, err)
	}
	d.PID = p.pid
	d.Start = p.start
	c.Boot = hostBootID()
	c.started[d] = true
	go cmd.Wait() // reap the daemon if it exits while this command still runs
	return nil
}

// daemonEnvironment returns this process's environment without Slurm and Muster variables. It also
// limits GOMAXPROCS: about a dozen daemons share the host, and needless thread wakeups would cost
// a fifth of their CPU time.
func daemonEnvironment(d *Daemon) []string {
	const busyDaemons = 4 // rough number of daemons busy at the same time
	least := 1
	if d.Kind == kindController { // with one, it stalls whenever it syncs the log
		least = 2
	}
	out := []string{fmt.Sprintf("GOMAXPROCS=%d", max(least, runtime.NumCPU()/busyDaemons))} // an inherited GOMAXPROCS comes later and overrides this
	// The host's directories are the cluster's shared file system. An older musterd would refuse the flag.
	out = append(out, "MUSTER_SHARE_TMP="+cmp.Or(os.Getenv("MUSTER_SHARE_TMP"), "true"))
	for _, v := range os.Environ() {
		name, _, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, "SLURM") && !strings.HasPrefix(name, "SBATCH") && !strings.HasPrefix(name, "MUSTER_") {
			out = append(out, v)
		}
	}
	return out
}

func (c *Cluster) marker(d *Daemon) string { return nodeVariable + "=" + c.Dir + ":" + d.Name }

// Start restarts the given target, or all stopped daemons except cloud nodes if target is "". It first
// creates any nodes and controllers that were added to cluster.toml. A controller without data waits to
// be added or caught up; only Up bootstraps a cluster. Start returns once the cluster accepts jobs, or
// immediately if the running controllers are not a quorum. It releases the lock before it waits.
func (c *Cluster) Start(ctx context.Context, target string) error {
	if err := c.addMissingDaemons(); err != nil {
		return err
	}
	daemons, err := c.daemonsToStart(target)
	if err != nil {
		return err
	}
	var errs []error
	for _, d := range daemons {
		if err := c.restart(ctx, d, strings.HasPrefix(target, kindNode+"/")); err != nil {
			errs = append(errs, fmt.Errorf("start %s: %w", d.Name, err))
		}
	}
	if err := errors.Join(append(errs, c.Close())...); err != nil {
		return err
	}
	alive := 0
	for _, d := range c.daemonsOfKind(kindController) {
		if _, running := c.process(d); running {
			alive++
		}
	}
	if 2*alive <= len(c.daemonsOfKind(kindController)) {
		return nil
	}
	return c.waitReady(ctx)
}

// daemonsToStart resolves the target of Start.
func (c *Cluster) daemonsToStart(target string) ([]*Daemon, error) {
	if target == "" {
		return slices.DeleteFunc(slices.Clone(c.Daemons), func(d *Daemon) bool { return d.Cloud }), nil
	}
	targets, err := expandTarget(target)
	if err != nil {
		return nil, err
	}
	daemons := make([]*Daemon, len(targets))
	for i := range targets {
		daemons[i], _, err = c.find(targets[i])
		if err != nil {
			daemons[i], err = c.addCreatedNode(targets[i], err)
		}
		if err != nil {
			return nil, err
		}
	}
	return daemons, nil
}

// restart starts a daemon of an existing cluster unless it is running. A cloud node becomes a new
// machine unless daemonOnly is set.
func (c *Cluster) restart(ctx context.Context, d *Daemon, daemonOnly bool) error {
	if _, running := c.process(d); running {
		return nil
	}
	var extraArgs []string
	if d.Kind == kindController {
		extraArgs = []string{"--join"}
	}
	if d.Cloud && !daemonOnly {
		if err := c.createMachine(ctx, d); err != nil {
			return err
		}
	}
	return errors.Join(c.start(d, extraArgs...), c.save())
}

// Kill sends SIGKILL to the target's daemons. For node/HOSTLIST it simulates a power failure by killing
// every process on the nodes.
func (c *Cluster) Kill(target string) error {
	targets, err := expandTarget(target)
	errs := []error{err}
	var nodes []*Daemon
	for _, t := range targets {
		switch d, wholeNode, err := c.find(t); {
		case err != nil:
			errs = append(errs, err)
		case wholeNode:
			nodes = append(nodes, d)
		default:
			errs = append(errs, c.killDaemon(d, t))
		}
	}
	errs = append(errs, c.cutPower(nodes...))
	for _, d := range nodes {
		errs = append(errs, c.machine(d).Reboot())
	}
	return errors.Join(errs...)
}

// killDaemon kills the daemon that target names, and leaves its children running.
func (c *Cluster) killDaemon(d *Daemon, target string) error {
	p, running := c.process(d)
	if !running {
		return fmt.Errorf("%s is not running", target)
	}
	if err := p.signal(unix.SIGKILL); err != nil {
		return fmt.Errorf("kill %s: %w", target, err)
	}
	return waitGone(func() ([]process, error) {
		if p, running := c.process(d); running {
			return []process{p}, nil
		}
		return nil, nil
	})
}

// cutPower kills the daemons, shepherds and job processes of nodes all at once, and assigns each node a new boot ID.
func (c *Cluster) cutPower(nodes ...*Daemon) error {
	if len(nodes) == 0 {
		return nil
	}
	all, err := c.nodeProcesses(nodes...)
	if err != nil {
		return err
	}
	for _, p := range all { // first, so that none reacts to another's exit
		if err := p.signal(unix.SIGSTOP); err != nil {
			return fmt.Errorf("stop process %d: %w", p.pid, err)
		}
	}
	for _, d := range nodes {
		d.BootID = newBootID()
		d.Silent = false
	}
	err = waitGone(func() ([]process, error) {
		more, err := c.nodeProcesses(nodes...)
		for _, p := range more {
			if !slices.ContainsFunc(all, p.same) {
				all = append(all, p)
			}
		}
		var left []process
		for _, p := range all { // includes orphans that nodeProcesses no longer finds
			if now, readErr := readProcess(p.pid); readErr == nil && p.same(now) && now.alive() {
				left = append(left, p)
				err = errors.Join(err, p.signal(unix.SIGKILL))
			}
		}
		return left, err
	})
	return errors.Join(err, c.save())
}

// nodeProcesses returns the processes of nodes: their daemons, identified by nodeVariable; their
// jobs, identified by MUSTER_SOCKET; and their descendants.
func (c *Cluster) nodeProcesses(nodes ...*Daemon) ([]process, error) {
	all, err := listProcesses()
	if err != nil {
		return nil, err
	}
	markers := map[string]bool{}
	for _, d := range nodes {
		markers[c.marker(d)] = true
		markers["MUSTER_SOCKET="+c.Socket(d.Name)] = true
	}
	onNode := map[int]bool{}
	for _, p := range all {
		isDaemon := slices.ContainsFunc(nodes, func(d *Daemon) bool { return p.pid == d.PID && p.start == d.Start })
		if isDaemon || p.hasEnv(markers) {
			onNode[p.pid] = true
		}
	}
	for grown := true; grown; {
		grown = false
		for _, p := range all {
			if onNode[p.parent] && !onNode[p.pid] {
				onNode[p.pid] = true
				grown = true
			}
		}
	}
	var out []process
	for _, p := range all {
		if onNode[p.pid] {
			out = append(out, p)
		}
	}
	return out, nil
}

// waitGone polls until remaining returns no processes. Polling is needed because only a parent is
// notified of a process's exit.
func waitGone(remaining func() ([]process, error)) error {
	for deadline := time.Now().Add(exitTimeout); ; time.Sleep(2 * time.Millisecond) {
		list, err := remaining()
		if err != nil || len(list) == 0 {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d processes did not exit, including PID %d", len(list), list[0].pid)
		}
	}
}

// newBootID returns a random UUID in the format of the kernel's boot ID.
func newBootID() string {
	b := make([]byte, 16)
	rand.Read(b)            // never fails
	b[6] = b[6]&0x0f | 0x40 // version 4
	b[8] = b[8]&0x3f | 0x80 // RFC 4122 variant
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Halt cuts the power of the nodes, and stops the other daemons.
func (c *Cluster) Halt() error {
	others := slices.Concat(c.daemonsOfKind(kindGateway), c.daemonsOfKind(kindController), c.daemonsOfKind(kindLogin))
	return errors.Join(os.RemoveAll(c.path(readyLink)), c.cutPower(c.daemonsOfKind(kindNode)...), c.stop(others, 3*time.Second))
}

// Down stops the cluster and its jobs, and removes everything it created except the logs.
func (c *Cluster) Down() error {
	errs := []error{c.Halt()}
	if target, err := os.Readlink(c.Link); err == nil && target == c.LoginSocket() {
		errs = append(errs, os.Remove(c.Link))
	}
	if err := errors.Join(errs...); err != nil {
		return err // keep dev.json, which lists the surviving processes
	}
	for _, d := range c.daemonsOfKind(kindNode) {
		errs = append(errs, c.removeCgroups(d), portfilter.TableOf(filepath.Join(c.daemonDir(d), "data")).Remove())
	}
	for _, name := range managedNames() {
		errs = append(errs, removeTree(c.path(name)))
	}
	errs = append(errs, os.RemoveAll(c.File()+".last-valid"), os.RemoveAll(c.Sockets)) // the controllers keep that copy
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return errors.Join(os.Remove(c.path(stateFile)), os.Remove(c.path("dev.lock")))
}

// Stop stops the daemons that target names, as a service manager would.
func (c *Cluster) Stop(target string) error {
	targets, err := expandTarget(target)
	if err != nil {
		return err
	}
	var list []*Daemon
	for _, t := range targets {
		d, wholeNode, err := c.find(t)
		if err != nil {
			return err
		}
		if wholeNode {
			return fmt.Errorf("%s is not a daemon: stop noded/%s, or kill the node", t, d.Name)
		}
		list = append(list, d)
	}
	return c.stop(list, 30*time.Second)
}

// stop sends SIGTERM to the daemons, and SIGKILL to those still running after timeout.
func (c *Cluster) stop(list []*Daemon, timeout time.Duration) error {
	remaining := func() (out []process, err error) {
		for _, d := range list {
			if p, running := c.process(d); running {
				out = append(out, p)
			}
		}
		return out, nil
	}
	send := func(s unix.Signal) error {
		var errs []error
		left, _ := remaining()
		for _, p := range left {
			errs = append(errs, p.signal(s))
		}
		return errors.Join(errs...)
	}
	if err := send(unix.SIGTERM); err != nil {
		return err
	}
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(2 * time.Millisecond) {
		if left, _ := remaining(); len(left) == 0 {
			return nil
		}
	}
	if err := send(unix.SIGKILL); err != nil {
		return err
	}
	return waitGone(remaining)
}

// removeTree is like os.RemoveAll, but also removes directories without permissions, such as the work
// directories of containers.
func removeTree(path string) error {
	if err := os.RemoveAll(path); !errors.Is(err, os.ErrPermission) {
		return err
	}
	return dirtree.Remove(path)
}
