// Package lab boots a lab as the README describes it: stock Debian servers, set up with muster init --lab and
// muster join, and left at the defaults. It needs root.
//
// The servers are gpu1 to gpuN. Each runs systemd, logind and sshd, has imitated NVIDIA GPUs, and resolves its own name
// to 127.0.1.1, as Debian's installer arranges. The users alice, bob and carol have shared homes and SSH keys. Only alice
// may use sudo. To boot a lab by hand, use test/framework/hosts/boot.
package lab

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"

	"muster/test/framework/hosts"
	"muster/test/framework/machines"
)

// hardwareDir is where each server has the files of its imitated hardware. image.sh depends on it.
const hardwareDir = "/opt/hardware"

// ownNameSetup makes a server's own name resolve as on a stock host.
const ownNameSetup = `sed -i "/ $(cat /etc/hostname)$/s/^[^ ]*/127.0.1.1/" /etc/hosts` + "\n"

//go:embed image.sh
var imageSetup string

// Config describes a Lab. It has no settings of Muster, because a lab keeps the defaults.
type Config struct {
	Servers int // 0 means 2
	GPUs    int // of each server; 0 means 2
	// Cores is the number of CPUs that each server shows; 0 means those of this machine. If it has fewer, no cpuset confines jobs.
	Cores int
	// NoCluster leaves Init and Join to the caller.
	NoCluster bool
	// Mounts and WritableMounts are as in hosts.Config. Boot needs the packages at hosts.PackageDir.
	Mounts, WritableMounts map[string]string
}

// Lab is a set of running servers.
type Lab struct {
	Servers []*hosts.Host // the first runs the controller
	Group   *hosts.Group

	hardware string // the directory behind hardwareDir
}

// Boot boots a lab, and returns when its nodes take jobs. The caller must close it.
func Boot(cfg Config) (*Lab, error) {
	dir, err := os.MkdirTemp("/var/tmp", "muster-lab-")
	if err != nil {
		return nil, err
	}
	l := &Lab{hardware: dir}
	if err := l.bootServers(cfg); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if cfg.NoCluster {
		return l, nil
	}
	if err := l.CreateCluster(); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (l *Lab) bootServers(cfg Config) (err error) {
	machine := machines.Workstation(cmp.Or(cfg.GPUs, 2))
	if cfg.Cores > 0 {
		machine.Files["/sys/devices/system/cpu/online"] = fmt.Sprintf("0-%d\n", cfg.Cores-1)
	}
	if err := errors.Join(machine.Install(l.hardware), machines.BuildLibraries(l.hardware)); err != nil {
		return err
	}
	group := hosts.Config{
		Mounts:         map[string]string{hardwareDir: l.hardware},
		WritableMounts: cfg.WritableMounts,
		DebianPackages: []string{"libpam-systemd", "nftables", "python3", "keyutils"},
		Setup:          imageSetup,
		HostSetup:      map[string]string{},
	}
	maps.Copy(group.Mounts, cfg.Mounts)
	for i := range cmp.Or(cfg.Servers, 2) {
		name := fmt.Sprint("gpu", i+1)
		group.Names = append(group.Names, name)
		group.HostSetup[name] = ownNameSetup
	}
	if l.Group, err = hosts.Boot(group); err != nil {
		return err
	}
	l.Servers = l.Group.Hosts()
	return nil
}

// CreateCluster calls Init, and Join for each other server. It returns when all nodes take jobs.
func (l *Lab) CreateCluster() error {
	printed, err := l.Init()
	if err != nil {
		return err
	}
	for _, server := range l.Servers[1:] {
		if _, err := Join(server, printed); err != nil {
			return err
		}
	}
	_, err = l.Servers[0].Run(fmt.Sprintf(`until [ "$(sinfo -h -t idle -o %%D)" = %d ]; do sleep 0.2; done`, len(l.Servers)))
	return err
}

// Init runs muster init --lab on the first server, and returns what it has printed.
func (l *Lab) Init() (printed string, err error) { return l.Servers[0].Run("muster init --lab") }

// Join does on a server what Init has printed, and returns the output.
func Join(server *hosts.Host, printed string) (string, error) {
	command := regexp.MustCompile(`muster join --.*`).FindString(printed)
	if command == "" {
		return "", fmt.Errorf("no join command in:\n%s", printed)
	}
	return server.RunWithInput("root", command, regexp.MustCompile(`muster1-\S+`).FindString(printed))
}

// Close kills the servers and removes all their files.
func (l *Lab) Close() error { return errors.Join(l.Group.Close(), os.RemoveAll(l.hardware)) }

// UseGPU is machines.UseGPU for the GPU of a server that has the given number, from 0.
func UseGPU(gpu, mebibytes int, t machines.ProcessType) string {
	return machines.UseGPU(fmt.Sprintf("0000:%02x:00.0", gpu+1), mebibytes, t)
}
