package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/gres"
	"muster/gres/gpumon"
	"muster/gres/topo"
	"muster/internal/stdio"
	"muster/internal/table"
	"muster/internal/textfile"
)

func gresCommand() *cli.Command {
	return &cli.Command{
		Name:  "gres",
		Usage: "inspect a node's GPUs and NICs",
		Subcommands: []*cli.Command{{
			Name:      "show",
			Usage:     "show GPUs, NICs and their interconnect, like nvidia-smi topo -m",
			UsageText: "muster gres show [--from FILE] [--json]",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "from", Usage: "read the topology from `FILE` (- for standard input): nvidia-smi topo -m output, an NCCL or RCCL topology file, or hwloc XML"},
				cmdline.JSONFlag(),
			},
			Action: cmdline.NoArgs(gresShow),
		}},
	}
}

func gresShow(c *cli.Context) error {
	m, err := loadMachine(c.String("from"))
	if err != nil {
		return err
	}
	if len(m.Devices)+len(m.NICs) == 0 {
		return errors.New("no GPUs or NICs found on this machine's PCI buses")
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, describeMachine(m))
	}
	if !stdio.IsTerminal(c.App.Writer) {
		return m.Write(c.App.Writer) // --from and other programs read the tabs
	}
	t := table.NewWriter(c.App.Writer, 1)
	return errors.Join(m.Write(t), t.Flush())
}

// describeMachine returns the output of muster gres show --json.
func describeMachine(m *topo.Machine) v1.Interconnect {
	out := v1.Interconnect{GPUs: []v1.InterconnectGPU{}, NICs: []v1.InterconnectNIC{}, Links: [][]string{}}
	for i, d := range m.Devices {
		gpu := v1.InterconnectGPU{Index: d.Index, Type: d.Type}
		if !d.Cores.Empty() {
			gpu.Cores = gres.FormatIndex(d.Cores)
		}
		if i < len(m.NUMA) && m.NUMA[i] >= 0 {
			gpu.NUMA = &m.NUMA[i]
		}
		out.GPUs = append(out.GPUs, gpu)
	}
	for _, nic := range m.NICs {
		out.NICs = append(out.NICs, v1.InterconnectNIC{Name: nic.Name, Role: nic.Role.String(), RDMA: nic.RDMA})
	}
	for row := range slices.Chunk(m.Links, max(1, len(out.GPUs)+len(out.NICs))) {
		var names []string
		for _, link := range row {
			names = append(names, strings.TrimSpace(link.String()))
		}
		out.Links = append(out.Links, names)
	}
	return out
}

// loadMachine reads a topology from file, or detects this machine's if file is empty.
func loadMachine(file string) (*topo.Machine, error) {
	if file == "" {
		return topo.Detect(os.DirFS("/"), nvidiaGPUs())
	}
	in := os.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	text, err := textfile.Read(in, topo.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	m, err := topo.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return m, nil
}

// nvidiaGPUs queries this host's GPUs with muster-nvml, which is installed next to this program.
// Errors are printed to stderr and yield no GPUs.
func nvidiaGPUs() []gpumon.Device {
	if _, err := os.Stat("/proc/driver/nvidia/version"); err != nil {
		return nil // no NVIDIA driver
	}
	self, err := os.Executable()
	if err != nil {
		self = "."
	}
	p, err := gpumon.RunProbe(context.Background(), filepath.Join(filepath.Dir(self), "muster-nvml"))
	if err == nil && p.NVMLError == "" {
		return p.Inventory
	}
	if err == nil {
		err = p.Err()
	}
	fmt.Fprintln(os.Stderr, "muster: failed to query NVIDIA GPU models and links:", err)
	return nil
}
