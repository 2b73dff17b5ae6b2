package cgroup

import (
	"fmt"
	"os"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"
)

// Channels restricts a job to at most one of the character devices with a major number. Unlike
// Limits.DeniedDevices, it also covers the files that are created later. The zero value restricts nothing.
type Channels struct {
	Major   uint32
	Minors  uint32 // the driver's minor numbers are below this
	Allowed uint32 // the job's minor number; 0 allows none
}

// denyOtherChannels prevents the group's processes from opening or creating the devices that c does not allow.
func (g *Group) denyOtherChannels(c Channels) (err error) {
	switch {
	case c.Major == 0:
		return nil
	case g.unified:
		err = denyChannelsV2(g.v2, c)
	default:
		err = denyChannelsV1(g.dirs["devices"], c)
	}
	if err != nil {
		return fmt.Errorf("restrict the IMEX channels of cgroup %s: %w", g.name, err)
	}
	return nil
}

// denyChannelsV1 lists every minor number, because a v1 rule cannot make an exception to a wildcard.
func denyChannelsV1(dir string, c Channels) error {
	rules, err := cgroups.OpenFile(dir, "devices.deny", os.O_WRONLY)
	if err != nil {
		return err
	}
	defer rules.Close()
	if c.Allowed == 0 {
		_, err := fmt.Fprintf(rules, "c %d:* %s", c.Major, anyAccess)
		return err
	}
	for minor := range c.Minors {
		if minor == c.Allowed {
			continue
		}
		if _, err := fmt.Fprintf(rules, "c %d:%d %s", c.Major, minor, anyAccess); err != nil {
			return err
		}
	}
	return nil
}

// Offsets in struct bpf_cgroup_dev_ctx. The lower half of access_type is the type of the device.
const accessTypeOffset, majorOffset, minorOffset = 0, 4, 8

// denyChannelsV2 adds a device program to a cgroup's others, all of which must allow an access. The cgroups library
// follows the rules of v1, and would need instructions for every minor number.
func denyChannelsV2(dir string, c Channels) error {
	code := asm.Instructions{
		asm.LoadMem(asm.R2, asm.R1, accessTypeOffset, asm.Word),
		asm.And.Imm32(asm.R2, 0xffff),
		asm.JNE.Imm(asm.R2, unix.BPF_DEVCG_DEV_CHAR, "allow"),
		asm.LoadMem(asm.R2, asm.R1, majorOffset, asm.Word),
		asm.JNE.Imm(asm.R2, int32(c.Major), "allow"),
	}
	if c.Allowed != 0 {
		code = append(code, asm.LoadMem(asm.R2, asm.R1, minorOffset, asm.Word), asm.JEq.Imm(asm.R2, int32(c.Allowed), "allow"))
	}
	code = append(code,
		asm.Mov.Imm32(asm.R0, 0),
		asm.Return(),
		asm.Mov.Imm32(asm.R0, 1).WithSymbol("allow"),
		asm.Return(),
	)
	return attachDeviceProgram(dir, "", code)
}

// attachDeviceProgram adds a device program to those of a v2 cgroup.
func attachDeviceProgram(dir, name string, code asm.Instructions) error {
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: name, Type: ebpf.CGroupDevice, Instructions: code})
	if err != nil {
		return err
	}
	defer program.Close() // the cgroup keeps it, also when noded exits
	group, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer group.Close()
	return link.RawAttachProgram(link.RawAttachProgramOptions{
		Target: int(group.Fd()), Program: program, Attach: ebpf.AttachCGroupDevice, Flags: unix.BPF_F_ALLOW_MULTI,
	})
}
