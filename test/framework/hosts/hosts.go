// Package hosts boots clean Debian hosts with systemd-nspawn, for tests of the packages and of the
// documentation. It needs root.
//
// The hosts of a Group share a private network without a route to the outside. Their names
// resolve, they share /home, and each has the ordinary user User, who may use sudo. Any number of
// groups can run at once. To boot hosts by hand, use test/framework/hosts/boot.
package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

const (
	// User is an ordinary user with the same UID on every host.
	User = "alice"
	// PackageDir is where Start mounts the packages on every host.
	PackageDir = "/packages"
	// Subnet is the network of the hosts. Its first address belongs to the bridge.
	Subnet = "10.77.0.0/24"
)

// unrestrictUnit undoes two restrictions that a real host does not have, before any daemon starts.
// systemd-nspawn mounts the cgroup v1 controllers read-only, and covers parts of /proc and /sys, after
// which the kernel refuses to mount them in the user namespaces of container jobs.
const unrestrictUnit = `[Unit]
DefaultDependencies=no
Before=sysinit.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'findmnt --noheadings --list --types cgroup --output TARGET | xargs -r -n1 mount -o remount,bind,rw'
ExecStart=mount --mkdir -t proc proc /run/uncovered/proc
ExecStart=mount --mkdir -t sysfs sysfs /run/uncovered/sys

[Install]
RequiredBy=sysinit.target
`

// Config describes a Group.
type Config struct {
	Names []string // host names
	// Mounts maps directories on the hosts to directories of this machine. They are read-only.
	Mounts map[string]string
	// WritableMounts is like Mounts, but the hosts can change the files.
	WritableMounts map[string]string
	// DebianPackages are added to the hosts' image.
	DebianPackages []string
	// Setup is a bash script that runs once as root, before any host boots. All hosts see its changes.
	Setup string
	// HostSetup maps host names to scripts that run after Setup, on the files of that host alone.
	HostSetup map[string]string
}

// Group is a set of hosts on one network.
type Group struct {
	// Dir holds each host's files and console log, and "home", which the hosts mount at /home.
	Dir string

	hosts  []*Host
	bridge *network
}

// Boot boots the hosts of cfg. The caller must close the Group.
func Boot(cfg Config) (*Group, error) {
	if err := CheckPrerequisites(); err != nil {
		return nil, err
	}
	image, err := DebianImage(cfg.DebianPackages...)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("/var/tmp", "muster-hosts-")
	if err != nil {
		return nil, err
	}
	g := &Group{Dir: dir}
	if err := g.boot(image, cfg); err != nil {
		return nil, errors.Join(err, g.Close())
	}
	return g, nil
}

func (g *Group) boot(image string, cfg Config) error {
	if err := run("cp", "-a", filepath.Join(image, "home"), g.Dir); err != nil {
		return err
	}
	mounts := []string{"--bind=" + filepath.Join(g.Dir, "home") + ":/home"}
	for target, source := range cfg.Mounts {
		mounts = append(mounts, "--bind-ro="+source+":"+target)
	}
	for target, source := range cfg.WritableMounts {
		mounts = append(mounts, "--bind="+source+":"+target)
	}
	common := disk{dir: filepath.Join(g.Dir, "common"), lower: image, mounts: mounts}
	if err := common.create(map[string]string{"etc/systemd/system/unrestrict.service": unrestrictUnit}); err != nil {
		return err
	}
	if err := common.run(filepath.Base(g.Dir), "systemctl enable unrestrict.service\n"+cfg.Setup); err != nil {
		return err
	}
	addresses := "127.0.0.1 localhost\n::1 localhost\n"
	for i, name := range cfg.Names {
		h := &Host{
			Name:    name,
			Address: fmt.Sprintf("10.77.0.%d", 11+i),
			id:      filepath.Base(g.Dir) + "-" + name,
			disk:    disk{dir: filepath.Join(g.Dir, "hosts", name), lower: common.upper() + ":" + image, mounts: mounts},
			port:    fmt.Sprintf("port%d", i),
		}
		g.hosts = append(g.hosts, h)
		addresses += h.Address + " " + name + "\n"
	}
	if err := g.createNetwork(); err != nil {
		return err
	}
	var boots errgroup.Group
	for _, h := range g.hosts {
		h.addresses = addresses
		boots.Go(func() error {
			if err := h.ResetDisk(cfg.HostSetup[h.Name]); err != nil {
				return err
			}
			return h.PowerOn()
		})
	}
	return boots.Wait()
}

// createNetwork connects the hosts to a bridge. The bridge has a network namespace of its own, so
// that groups cannot collide with each other or with this machine's networks.
func (g *Group) createNetwork() (err error) {
	g.bridge, err = newNetwork()
	if err != nil {
		return err
	}
	err = g.bridge.configure("link add br0 up type bridge", "address add 10.77.0.1/24 dev br0")
	if err != nil {
		return err
	}
	for _, h := range g.hosts {
		h.bridge = g.bridge
		h.network, err = newNetwork()
		if err != nil {
			return err
		}
		err = g.bridge.configure(fmt.Sprintf("link add %s up master br0 type veth peer name eth0 netns %d", h.port, h.network.holder.Process.Pid))
		if err != nil {
			return err
		}
		err = h.network.configure("address add "+h.Address+"/24 dev eth0", "link set eth0 up", "link set lo up")
		if err != nil {
			return err
		}
	}
	return nil
}

// Host returns the host with the given name, or nil if there is none.
func (g *Group) Host(name string) *Host {
	for _, h := range g.hosts {
		if h.Name == name {
			return h
		}
	}
	return nil
}

// Hosts returns the hosts in the order of Config.Names.
func (g *Group) Hosts() []*Host { return g.hosts }

// NetworkNamespace returns the path of the bridge's network namespace, from which this machine's
// programs can reach the hosts by address.
func (g *Group) NetworkNamespace() string { return g.bridge.path() }

// Close kills the hosts and removes their files, cgroups and network.
func (g *Group) Close() error {
	var errs []error
	for _, h := range g.hosts {
		errs = append(errs, h.PowerOff())
		h.network.close()
	}
	g.bridge.close()
	return errors.Join(append(errs, os.RemoveAll(g.Dir))...)
}

// network is a network namespace. It exists as long as the process that holds it is running.
type network struct {
	holder *exec.Cmd
}

func newNetwork() (*network, error) {
	holder := exec.Command("sleep", "infinity")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL, Setsid: true}
	if err := holder.Start(); err != nil {
		return nil, fmt.Errorf("create a network namespace: %w", err)
	}
	return &network{holder: holder}, nil
}

func (n *network) path() string {
	return fmt.Sprintf("/proc/%d/ns/net", n.holder.Process.Pid)
}

// configure runs ip(8) commands in the namespace.
func (n *network) configure(commands ...string) error {
	for _, command := range commands {
		if err := run("nsenter", append([]string{"--net=" + n.path(), "ip"}, strings.Fields(command)...)...); err != nil {
			return err
		}
	}
	return nil
}

// close deletes the namespace. n may be nil.
func (n *network) close() {
	if n != nil {
		n.holder.Process.Kill()
		n.holder.Wait()
	}
}

// run runs a program on this machine. An error includes the program's output.
func run(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, out)
	}
	return nil
}
