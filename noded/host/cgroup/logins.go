package cgroup

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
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

// ClosedFiles maps the device files that login sessions cannot open to the UIDs of the users who still can; see
// Tree.CanExemptLogins.
type ClosedFiles map[string][]uint32

// Names returns the files in order.
func (c ClosedFiles) Names() []string { return slices.Sorted(maps.Keys(c)) }

// CanExemptLogins reports whether DenyToLogins honors the UIDs of ClosedFiles. The rules of cgroup v1 cannot name users,
// and a host without systemd-logind has no cgroup of logins.
func (t *Tree) CanExemptLogins() bool {
	return t.v2 != "" && cgroups.PathExists(filepath.Join(v2MountPoint(), loginSlice))
}

// DenyToLogins keeps login sessions from opening the device files in files, and lifts that for those in lifted. It
// outlasts the process. Repeat it periodically: with only cgroup v1, systemd resets the rules when it reloads its units.
func (t *Tree) DenyToLogins(files ClosedFiles, lifted []string) error {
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
		return replaceLoginProgram(dir, files)
	}
	return setLoginRulesV1(dir, denyRules(files.Names()), denyRules(lifted))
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

// replaceLoginProgram makes a v2 cgroup deny files, instead of those of an earlier call. Unlike
// setDeviceRulesV2, it leaves the programs of systemd attached.
func replaceLoginProgram(dir string, files ClosedFiles) error {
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
	code := denyInstructions(files)
	name := fmt.Sprintf("%s%08x", loginProgramPrefix, crc32.ChecksumIEEE([]byte(code.String())))
	isDue := slices.ContainsFunc(files.Names(), CanDeny)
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

// denyInstructions returns a device program that denies files, which are character devices, and allows all others.
func denyInstructions(files ClosedFiles) asm.Instructions {
	const device, uid = asm.R6, asm.R7
	code := asm.Instructions{
		asm.LoadMem(asm.R2, asm.R1, accessTypeOffset, asm.Word),
		asm.And.Imm32(asm.R2, 0xffff),
		asm.JNE.Imm(asm.R2, unix.BPF_DEVCG_DEV_CHAR, "allow"),
		asm.LoadMem(device, asm.R1, majorOffset, asm.Word),
		asm.LoadMem(asm.R3, asm.R1, minorOffset, asm.Word),
		asm.LSh.Imm(device, minorBits),
		asm.Or.Reg(device, asm.R3),
		asm.FnGetCurrentUidGid.Call(),
		asm.Mov.Reg32(uid, asm.R0), // the upper half is the GID
		asm.Mov.Imm32(asm.R0, 0),
	}
	for _, file := range files.Names() {
		rule := ruleFor(file)
		if rule == nil {
			continue
		}
		number := int32(rule.Major<<minorBits | rule.Minor)
		for _, exempt := range files[file] {
			// The result is 0 only for this user at this device. A jump's own operand would be sign-extended.
			code = append(code,
				asm.Mov.Reg(asm.R2, uid), asm.Xor.Imm32(asm.R2, int32(exempt)),
				asm.Mov.Reg(asm.R3, device), asm.Xor.Imm32(asm.R3, number),
				asm.Or.Reg(asm.R2, asm.R3), asm.JEq.Imm(asm.R2, 0, "allow"))
		}
		code = append(code, asm.JEq.Imm(device, number, "return"))
	}
	return append(code, asm.Mov.Imm32(asm.R0, 1).WithSymbol("allow"), asm.Return().WithSymbol("return"))
}

// minorBits is the width of the kernel's minor numbers. The major numbers of character devices are below 512.
const minorBits = 20
