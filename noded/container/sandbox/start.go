package sandbox

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"muster/noded/container"
)

// listenerFD is the descriptor on which the monitor inherits its listening socket.
const listenerFD = 3

// userNamespaceHint is the remedy for a host that denies unprivileged user namespaces.
const userNamespaceHint = "containers need unprivileged user namespaces; an administrator should check the sysctl settings " +
	"user.max_user_namespaces and kernel.unprivileged_userns_clone and, on Ubuntu, that the AppArmor profile muster-user-helper is loaded"

// monitorCapabilities are the capabilities that the monitor and its children keep in the container's
// user namespace. The overlay mount also uses them for copying files up.
var monitorCapabilities = []uintptr{
	unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_DAC_READ_SEARCH, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_MKNOD,
	unix.CAP_NET_ADMIN, unix.CAP_SETFCAP, unix.CAP_SETGID, unix.CAP_SETUID, unix.CAP_SYS_ADMIN, unix.CAP_SYS_CHROOT,
}

// Start spawns the monitor of the container in dir. It returns without waiting for the container, but
// tasks can already connect.
func Start(dir string, spec *container.Spec) error {
	unix.Umask(unix.Umask(0) &^ 0o700) // the monitor must be able to use the files that it creates
	listener, err := listen(filepath.Join(dir, socketName))
	if err != nil {
		return err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return err
	}
	defer socket.Close()

	// As with pyxis, root's own jobs need no user namespace, in which root would lose its access to other
	// users' files. Root may lack the capability, though.
	if os.Getuid() == 0 && spawnMonitor(socket, &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNS}, dir) == nil {
		return nil
	}
	applyEnrootVariables(&spec.Options, os.Getenv)
	err = spawnMonitor(socket, inUserNamespace(resolveSettings(spec).RemapRoot), dir)
	if err == nil {
		return nil
	}
	// The tasks report failures, because only their output reaches the user.
	reason := fmt.Sprintf("create user namespace: %v: %s", err, userNamespaceHint)
	return spawnMonitor(socket, &syscall.SysProcAttr{}, dir, reason)
}

// inUserNamespace returns the attributes of a process that can mount file systems without privileges.
func inUserNamespace(remapRoot bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNS,
		UidMappings: singleMapping(os.Getuid(), remapRoot),
		GidMappings: singleMapping(os.Getgid(), remapRoot),
		AmbientCaps: monitorCapabilities,
	}
}

func spawnMonitor(socket *os.File, attr *syscall.SysProcAttr, args ...string) error {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{container.Program, MonitorCommand}, args...)
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = attr
	cmd.SysProcAttr.Setsid = true
	if err := cmd.Start(); err != nil {
		return err
	}
	return cmd.Process.Release()
}

// singleMapping maps the only ID that an ordinary user may map: their own.
func singleMapping(hostID int, remapRoot bool) []syscall.SysProcIDMap {
	mapping := syscall.SysProcIDMap{ContainerID: hostID, HostID: hostID, Size: 1}
	if remapRoot {
		mapping.ContainerID = 0
	}
	return []syscall.SysProcIDMap{mapping}
}
