package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/dev"
	"muster/cmd/muster/dev/hardware"
)

// Arguments of muster dev fault that are not a hardware.Kind.
const (
	faultSilent = "silent"
	faultClear  = "clear"
)

func devFaultCommand(dir cli.Flag) *cli.Command {
	return &cli.Command{
		Name:      "fault",
		Usage:     "inject a fault into a node's simulated hardware, where the health checks find it",
		UsageText: "muster dev fault --dir DIR --node NODE KIND [--gpu N] [--code N] [--message TEXT] [--transient]",
		Description: `KIND is one of:
  xid            the driver reports an Xid error for a GPU
  gpu-lost       a GPU falls off the bus
  gpu-hang       the queries of a GPU time out
  gpu-error      the vendor's software reports an error other than an Xid
  gpu-recovery   the driver asks for the reset of a GPU
  row-remap      a memory row of a GPU awaits remapping
  ecc            a GPU has an uncorrectable memory error
  ecc-corrected  a GPU has 90 million corrected memory errors
  sram           a GPU exceeds its threshold of SRAM errors
  thermal        a GPU overheats and slows down
  pcie-degraded  a GPU's PCIe link drops from 16 to 4 lanes, which counts once the GPU is busy
  pcie-slow      a GPU's PCIe link drops to generation 1, which counts once the GPU is busy
  pcie-errors    a GPU has a fatal PCIe error
  nvlink-fabric  a GPU fails to join its NVLink fabric
  fabric-pending, fabric-recovering, fabric-slow, fabric-unhealthy
                 a GPU is still joining the fabric, or the fabric recovers a route, has
                 degraded bandwidth or has an unhealthy route
  nvlink-down    one NVLink or XGMI link of a GPU goes down
  idle           a GPU stays unused while a job holds it
  slow           a GPU runs at two thirds of its clock, which no health check reports
  tool-hang      npu-smi or cnmon stops answering
  tool-garbage   npu-smi or cnmon prints an unknown format
  ib-down        the InfiniBand port goes down
  link-flap      the port goes down for an instant
  link-rate      the port drops to a quarter of its rate
  link-errors    the port has a burst of errors
  edac           the host's memory has an uncorrectable error
  kernel         the kernel logs the text of --message
  mount-hang     the file server of /shared stops responding
  disk-error     the kernel reports a medium error of a local disk
  silent         the node's packets are dropped, and no connection is reset
  clear          remove all faults of the node or, with --gpu, of one GPU

A kind that the vendor of the node's devices cannot show is refused.`,
		Flags: []cli.Flag{
			dir,
			&cli.StringFlag{Name: "node", Usage: "`NODE` that has the fault", Required: true},
			&cli.IntFlag{Name: "gpu", Usage: "index `N` of the GPU that has the fault"},
			&cli.UintFlag{Name: "code", Usage: "Xid number `N`", Value: hardware.XidFallenOffBus},
			&cli.StringFlag{Name: "message", Usage: "`TEXT` of the kernel's message"},
			&cli.BoolFlag{Name: "transient", Usage: "let a GPU reset or a reboot repair the fault; otherwise only clear does"},
		},
		Action: cmdline.WithArgs(1, 1, "the kind of fault, such as xid or clear", devFault),
	}
}

func devFault(c *cli.Context) error {
	kind := hardware.Kind(c.Args().First())
	if err := checkFaultFlags(c, kind); err != nil {
		return err
	}
	node := c.String("node")
	return withCluster(c, func(cluster *dev.Cluster) error {
		switch {
		case kind == faultSilent:
			return cluster.Silence(node)
		case kind == faultClear && c.IsSet("gpu"):
			return cluster.ClearGPUFaults(node, c.Int("gpu"))
		case kind == faultClear:
			return cluster.ClearFaults(node)
		}
		fault := hardware.Fault{Kind: kind, GPU: c.Int("gpu"), Message: c.String("message"), Transient: c.Bool("transient")}
		if kind == hardware.Xid {
			fault.Xid = uint32(c.Uint("code"))
		}
		return cluster.InjectFault(node, fault)
	})
}

// checkFaultFlags returns an error if kind is unknown or a flag does not apply to it.
func checkFaultFlags(c *cli.Context, kind hardware.Kind) error {
	isHardware := slices.Contains(hardware.Kinds(), kind)
	takesGPU := isHardware && kind.AffectsGPU() || kind == faultClear
	switch {
	case !isHardware && kind != faultSilent && kind != faultClear:
		return fmt.Errorf("unknown fault %q; want one of %v, silent or clear", kind, hardware.Kinds())
	case c.IsSet("gpu") && !takesGPU:
		return fmt.Errorf("--gpu does not apply to %s, which affects the whole node", kind)
	case c.IsSet("code") && kind != hardware.Xid:
		return fmt.Errorf("--code applies only to xid, not to %s", kind)
	case c.IsSet("message") != (kind == hardware.Kernel):
		return errors.New("the fault kernel and --message must be used together")
	case c.Uint("code") == 0 || c.Uint("code") > math.MaxUint16:
		return fmt.Errorf("--code %d: want an Xid number such as 79", c.Uint("code"))
	case c.Bool("transient") && !isHardware:
		return fmt.Errorf("--transient does not apply to %s", kind)
	}
	return nil
}

// devGPUMonitorCommand returns the command that development nodes run as their GPU monitor.
func devGPUMonitorCommand() *cli.Command {
	return &cli.Command{
		Name:      "gpu-monitor",
		Usage:     "report the simulated GPUs of a node, or reset one",
		UsageText: "muster dev gpu-monitor --root DIR --jobs DIR [simulate | reset INDEX]",
		Hidden:    true,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "root", Usage: "`DIR` of the simulated hardware", Required: true},
			&cli.StringFlag{Name: "jobs", Usage: "the node's job mapping directory `DIR`", Required: true},
		},
		Action: func(c *cli.Context) error {
			machine := hardware.Machine{Root: c.String("root")}
			if c.NArg() == 0 {
				return machine.Monitor(c.Context, os.Stdout, c.String("jobs"))
			}
			if c.Args().First() == "simulate" {
				return machine.Simulate(c.Context, c.String("jobs"))
			}
			index, err := strconv.Atoi(c.Args().Get(1))
			if c.NArg() != 2 || c.Args().First() != "reset" || err != nil {
				return fmt.Errorf("got arguments %q, want none, simulate or reset INDEX", c.Args().Slice())
			}
			return machine.ResetGPU(index)
		},
	}
}
