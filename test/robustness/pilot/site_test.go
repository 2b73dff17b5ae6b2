//go:build full

package pilot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/cmd/muster/dev/hardware"
	"muster/conf"
	"muster/gres"
	"muster/test/framework/cluster"
	"muster/test/framework/hosts"
	"muster/test/framework/images"
	"muster/test/framework/site"
	"muster/test/framework/successor"
	"muster/test/install/docs"
)

// Directories on the hosts of the site.
const (
	siteDir     = "/pilot"
	siteScratch = "/var/scratch"
)

// mountDelay is how long a node that boots waits for its network file system. The mount has the option
// nofail, so systemd starts noded without it.
const mountDelay = 8 * time.Second

// nodeSetup gives a node scratch space, and lets it boot without the network file system.
const nodeSetup = `mkdir ` + siteScratch + `
sed -i 's/_netdev/_netdev,nofail/' /etc/fstab
`

// siteBackend is the packaged test site, with simulated GPUs.
type siteBackend struct {
	site *site.Site
	dir  string // siteDir on this machine
}

// startSite starts a site whose daemons have the planted fault, if any.
func startSite(t *testing.T, fault string) (Backend, Layout) {
	b := &siteBackend{dir: cluster.SharedDir(t)}
	images.WriteRoot(t, filepath.Join(b.dir, "image"))
	sshSetup, err := docs.SSHSetup("../../../docs/admin/ssh.md")
	must(t, err)
	cfg := site.Config{
		Controllers:   3,
		Nodes:         len(nodes),
		DeclaredNodes: true,
		EditConfig: func(generated string) string {
			controllers, _, _ := strings.Cut(generated, "\n[[partition]]")
			return controllers + ClusterConfig(siteScratch) + "\n[gateway]\nurl = \"http://*.localhost:443\"\n"
		},
		WritableMounts: map[string]string{siteDir: b.dir},
		Environment:    map[string]map[string]string{},
		HostSetup:      map[string]string{},
	}
	for _, name := range controllers {
		cfg.Environment[name] = map[string]string{"FAULTS": fault}
	}
	for _, n := range inventory() {
		cfg.Environment[n.Name] = map[string]string{"FAULTS": fault, "NODED_OPTIONS": b.simulateHardware(t, n.Name, n.GPUType)}
		cfg.HostSetup[n.Name] = nodeSetup + sshSetup
	}
	b.site = site.Start(t, cfg)
	must(t, b.site.Directory.AddGroups([]string{"project"}))
	b.site.Login.MustRun(t, "root", "systemctl enable --now muster-gateway")
	for _, node := range b.site.Nodes {
		node.MustRun(t, "root", "mount -o remount,size=64M /tmp")
		must(t, node.DelayMount(mountDelay))
	}
	return b, Layout{Users: site.Users(), Dir: siteDir, LocalDir: b.dir, Scratch: siteScratch, ConfigFile: site.ConfigFile, URL: "https://c1:6820"}
}

// simulateHardware creates a node's GPUs, port and kernel log as muster dev does, and returns the options
// that make noded use them. The node's file systems are the real ones.
func (b *siteBackend) simulateHardware(t *testing.T, node, model string) string {
	const unusedMajor = 4000 // no driver can have it
	machine := b.Machine(node)
	local := machine.Root
	root := filepath.Join(siteDir, "hardware", node)
	must(t, machine.Create(gres.NVIDIA, slices.Repeat([]string{"Simulated " + model}, gpusPerNode)))
	must(t, os.RemoveAll(filepath.Join(local, "proc")))
	for _, path := range []string{"/proc", "/etc", "/run", "/var", "/tmp", site.SharedDir} {
		must(t, os.Symlink(path, filepath.Join(local, path)))
	}
	gpus := conf.DeclaredGRES{Name: "gpu", Type: model}
	for i := range gpusPerNode {
		device := fmt.Sprint("dev/gpu", i)
		must(t, syscall.Mknod(filepath.Join(local, device), syscall.S_IFCHR|0o666, unusedMajor<<8|i))
		gpus.Files = append(gpus.Files, filepath.Join(root, device))
	}
	declaration, err := json.Marshal(conf.Declaration{Sockets: 1, CoresPerSocket: cpusPerNode, Threads: 1, MemoryMB: memoryPerNode, GRES: []conf.DeclaredGRES{gpus}})
	must(t, err)
	images.WriteFiles(t, local, images.Files{
		"declare.json": {Data: string(declaration)},
		"gpu-monitor":  {Data: "#!/bin/sh\nexec muster dev gpu-monitor --root " + root + ` --jobs /var/lib/muster/noded/gpu-jobs "$@"` + "\n"},
	})
	return fmt.Sprintf("--declare %[1]s/declare.json --host-root %[1]s --gpu-monitor %[1]s/gpu-monitor", root)
}

func (b *siteBackend) Command(ctx context.Context, host, user, script string) *exec.Cmd {
	if slices.Contains(nodes, host) {
		script = "noded=$(systemctl show -P MainPID muster-noded) data=/var/lib/muster/noded\n" + script
	}
	return b.site.Host(host).Command(ctx, user, script)
}

func (b *siteBackend) Log(host string) ([]byte, error) {
	out, err := b.site.Host(host).Run("journalctl --no-pager --output=short-precise --unit='muster-*'")
	return []byte(out), err
}

func (b *siteBackend) Machine(node string) hardware.Machine {
	return hardware.Machine{Root: filepath.Join(b.dir, "hardware", node)}
}

func (b *siteBackend) PowerOff(host string) error { return b.site.Host(host).PowerOff() }

func (b *siteBackend) Shutdown(node string) error { return b.site.Host(node).Shutdown() }

func (b *siteBackend) PowerOn(host string) error {
	if !slices.Contains(nodes, host) {
		return b.site.Host(host).PowerOn()
	}
	if err := errors.Join(b.Machine(host).Reboot(), b.site.Host(host).PowerOn()); err != nil {
		return err
	}
	_, err := b.site.Host(host).Run("systemctl start " + site.SharedDir + " && mount -o remount,size=64M /tmp") // waits for the mount
	return err
}

func (b *siteBackend) SignalController(host string, signal syscall.Signal) error {
	_, err := b.site.Host(host).Run(fmt.Sprintf("systemctl kill --signal=%d muster-ctld", signal))
	return err
}

func (b *siteBackend) RestartDaemon(host string) error {
	unit := "muster-ctld"
	if slices.Contains(nodes, host) {
		unit = "muster-noded"
	}
	_, err := b.site.Host(host).Run("systemctl restart " + unit)
	return err
}

// addSuccessor builds the packages of the successor for Install.
func (b *siteBackend) addSuccessor(t *testing.T) {
	source := successor.Build(t)
	packages := hosts.BuildPackages(t, "deb", "--directory="+source, "BIN=bin")
	must(t, os.CopyFS(filepath.Join(b.dir, "successor"), os.DirFS(packages)))
}

func (b *siteBackend) Install(host string, release Release) error {
	dir := either(release == Successor, siteDir+"/successor", hosts.PackageDir)
	_, err := b.site.Host(host).Run("dpkg --install " + dir + "/muster_*_$(dpkg --print-architecture).deb")
	return err
}

func (b *siteBackend) ControlNoded(verb, node string) error {
	_, err := b.site.Host(node).Run("systemctl " + verb + " muster-noded")
	return err
}

func (b *siteBackend) SetConnected(node string, connected bool) error {
	if connected {
		return b.site.Host(node).Reconnect()
	}
	return b.site.Host(node).Disconnect()
}

func (b *siteBackend) SetMountStalled(node string, stalled bool) error {
	if stalled {
		return b.site.Host(node).StallMount()
	}
	return b.site.Host(node).ReleaseMount()
}

func (b *siteBackend) SetDirectory(running bool, latency time.Duration) error {
	directory := b.site.Directory
	setState := directory.Stop
	if running {
		setState = directory.Start
	}
	return errors.Join(setState(), directory.SetLatency(latency), directory.FlushCaches())
}

func (b *siteBackend) SetMember(user string, member bool) error {
	change := b.site.Directory.RemoveMember
	if member {
		change = b.site.Directory.AddMember
	}
	return errors.Join(change("project", user), b.site.Directory.FlushCaches())
}
