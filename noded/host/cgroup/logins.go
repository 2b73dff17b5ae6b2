package cgroup

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/opencontainers/cgroups"
	devices "github.com/opencontainers/cgroups/devices/config"
	"github.com/opencontainers/cgroups/fs2"
	"golang.org/x/sys/unix"
)

// loginSlice is the cgroup below which systemd-logind puts all sessions and the users' own services.
const loginSlice = "user.slice"

// loginProgramPrefix begins the names of the device programs that deny devices to logins. The rest identifies the rules.
const loginProgramPrefix = "muster_"

// DenyToLogins keeps login sessions from opening the device files in files, and lifts that for those in lifted. It
// outlasts the process. Repeat it periodically: with only cgroup v1, systemd resets the rules when it reloads its units.
func (t *Tree) DenyToLogins(files, lifted []string) error {
	dir, own := filepath.Join(fs2.UnifiedMountpoint, "devices", loginSlice), t.v1["devices"]
	if t.v2 != "" { // also on a hybrid host, where systemd may leave logins out of the v1 hierarchy
		dir, own = filepath.Join(v2MountPoint(), loginSlice), t.v2
	}
	switch exists := cgroups.PathExists(dir); {
	case len(files) == 0 && !exists:
		return nil
	case !exists:
		return fmt.Errorf("the cgroup %s does not exist; start systemd-logind, or boot with cgroup v2", dir)
	case len(files) > 0 && strings.HasPrefix(own, dir+"/"):
		return errors.New("the node daemon runs in a login session, so its jobs would lose the GPUs too; run it as a service")
	case t.v2 != "":
		return replaceLoginProgram(dir, denyRules(files))
	}
	return setLoginRulesV1(dir, denyRules(files), denyRules(lifted))
}

// setLoginRulesV1 changes the rules of a v1 cgroup and its descendants. The kernel passes a denial down, but not its end.
func setLoginRulesV1(dir string, denied, lifted []*devices.Rule) error {
	var errs []error
	lift := func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return nil // a session has ended
		}
		// In a cgroup that allows only some devices, the rule would add one.
		if list, _ := os.ReadFile(filepath.Join(path, "devices.list")); !strings.HasPrefix(string(list), "a ") {
			return fs.SkipDir
		}
		for _, rule := range lifted {
			if err := write(filepath.Join(path, "devices.allow"), rule.CgroupString()); !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, err)
			}
		}
		return nil
	}
	if len(lifted) > 0 {
		_ = filepath.WalkDir(dir, lift) // lift returns no errors
	}
	for _, rule := range denied {
		errs = append(errs, write(filepath.Join(dir, "devices.deny"), rule.CgroupString()))
	}
	return errors.Join(errs...)
}

// replaceLoginProgram makes a v2 cgroup deny the devices of rules, instead of those of an earlier call. Unlike
// setDeviceRulesV2, it leaves the programs of systemd attached.
func replaceLoginProgram(dir string, rules []*devices.Rule) error {
	group, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer group.Close()
	target := int(group.Fd())
	attached, err := link.QueryPrograms(link.QueryOptions{Target: target, Attach: ebpf.AttachCGroupDevice})
	if err != nil {
		return fmt.Errorf("list the device programs of %s: %w", dir, err)
	}
	code := denyInstructions(rules)
	name := fmt.Sprintf("%s%08x", loginProgramPrefix, crc32.ChecksumIEEE([]byte(code.String())))
	isDue := len(rules) > 0
	var obsolete []*ebpf.Program
	for _, p := range attached.Programs {
		program, err := ebpf.NewProgramFromID(p.ID)
		if err != nil {
			return err
		}
		defer program.Close()
		switch info, err := program.Info(); {
		case err != nil:
			return err
		case info.Name == name:
			isDue = false
		case strings.HasPrefix(info.Name, loginProgramPrefix):
			obsolete = append(obsolete, program)
		}
	}
	if isDue {
		if err := attachDeviceProgram(dir, name, code); err != nil {
			return fmt.Errorf("set device rules of cgroup %s: %w", dir, err)
		}
	}
	for _, program := range obsolete {
		if err := link.RawDetachProgram(link.RawDetachProgramOptions{Target: target, Program: program, Attach: ebpf.AttachCGroupDevice}); err != nil {
			return fmt.Errorf("remove device rules of cgroup %s: %w", dir, err)
		}
	}
	return nil
}

// denyInstructions returns a device program that denies the character devices of rules, and allows all others.
func denyInstructions(rules []*devices.Rule) asm.Instructions {
	code := asm.Instructions{
		asm.Mov.Imm32(asm.R0, 0),
		asm.LoadMem(asm.R2, asm.R1, accessTypeOffset, asm.Word),
		asm.And.Imm32(asm.R2, 0xffff),
		asm.JNE.Imm(asm.R2, unix.BPF_DEVCG_DEV_CHAR, "allow"),
		asm.LoadMem(asm.R2, asm.R1, majorOffset, asm.Word),
		asm.LoadMem(asm.R3, asm.R1, minorOffset, asm.Word),
		asm.LSh.Imm(asm.R2, minorBits),
		asm.Or.Reg(asm.R2, asm.R3),
	}
	for _, rule := range rules {
		code = append(code, asm.JEq.Imm(asm.R2, int32(rule.Major<<minorBits|rule.Minor), "return"))
	}
	return append(code, asm.Mov.Imm32(asm.R0, 1).WithSymbol("allow"), asm.Return().WithSymbol("return"))
}

// minorBits is the width of the kernel's minor numbers. The major numbers of character devices are below 512.
const minorBits = 20
