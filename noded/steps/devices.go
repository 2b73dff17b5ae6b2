package steps

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"muster/api/pb"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/noded/host/inventory"
)

// deviceEnv returns the GPU environment variables of a task, for its share of the step's GPUs or
// for all of them. A step without GPUs does not see those of its job, nor those of the
// component of a heterogeneous job in which srun runs.
func (t *task) deviceEnv() []string {
	var ids []string // GPUs that the task is bound to
	assigned := t.deviceFilter()
	total := uint64(0)
	for _, d := range t.step.nodeGrant.Devices {
		if d.Name == "gpu" && d.Count > 0 { // a zero count means that the step has only shards
			total += d.Count
			for i := range d.Index.All {
				if assigned(d.Name, i) {
					ids = append(ids, strconv.Itoa(i))
				}
			}
		}
	}
	held := t.step.job.Launch.GetResources().GetDevices()
	var out []string
	for _, name := range t.step.runner.cfg.Inventory().DeviceVariables() {
		out = append(out, name+unsetSuffix) // drop values inherited from the job or srun; set again below
	}
	for _, v := range t.step.runner.visibleDevicesEnv(held, nil) {
		name, _, _ := strings.Cut(v, "=")
		out = append(out, name+unsetSuffix)
	}
	if len(ids) == 0 {
		out = append(out, "SLURM_GPUS_ON_NODE"+unsetSuffix, "SLURM_STEP_GPUS"+unsetSuffix)
	}
	accessible := t.step.devices()
	if len(t.deniedDevices()) > 0 {
		accessible = t.devices()
	}
	for _, v := range t.step.runner.visibleDevicesEnv(t.step.withSharedNumbering(accessible), assigned) {
		name, _, _ := strings.Cut(v, "=")
		out = slices.DeleteFunc(out, func(e string) bool { return e == name+unsetSuffix })
		out = append(out, v)
	}
	if text := t.step.gpuBindText(); text != "" {
		out = append(out, "SLURMD_TRES_BIND=gres/gpu:"+text)
	}
	if len(ids) > 0 {
		name := "SLURM_STEP_GPUS"
		if t.step.grant.Step == job.InteractiveStep { // like a batch script
			name = "SLURM_JOB_GPUS"
		}
		out = append(out, name+"="+strings.Join(ids, ","), "SLURM_GPUS_ON_NODE="+strconv.FormatUint(total, 10))
	}
	return append(out, t.step.shardsEnv()...)
}

// shardsEnv returns the variable with the step's shard count on this node. It unsets the variable
// if the step has none.
func (st *step) shardsEnv() []string {
	const name = "SLURM_SHARDS_ON_NODE"
	for _, d := range st.nodeGrant.Devices {
		if d.Name == gres.Shard {
			return []string{name + "=" + strconv.FormatUint(d.Count, 10)}
		}
	}
	return []string{name + unsetSuffix}
}

// visibleDevicesEnv returns the variables that select the devices in held. If given is not nil, it
// restricts them to one task's devices.
func (r *Runner) visibleDevicesEnv(held []*pb.AllocatedGres, given func(name string, index int) bool) []string {
	return r.cfg.Inventory().VisibleEnv(held, given, r.cfg.RestrictsDevices)
}

// devices returns all devices that the step may open on this node. The counts are the step's.
func (st *step) devices() []*pb.AllocatedGres {
	var out []*pb.AllocatedGres
	for _, d := range st.nodeGrant.Devices {
		p := &pb.AllocatedGres{Name: d.Name, Count: d.Count}
		for i := range d.Index.All {
			p.Index = append(p.Index, uint32(i))
		}
		out = append(out, p)
	}
	return out
}

// devices returns the step's devices that are assigned to the task.
func (t *task) devices() []*pb.AllocatedGres {
	given := t.deviceFilter()
	out := t.step.devices()
	for _, d := range out {
		d.Index = slices.DeleteFunc(d.Index, func(i uint32) bool { return !given(d.Name, int(i)) })
	}
	return out
}

// isolatesTaskDevices reports whether tasks may get a subset of the step's devices and are then
// denied access to the rest (srun(1): --gpu-bind, --gpus-per-task,
// --gres-flags=allow-task-sharing).
func (st *step) isolatesTaskDevices() bool {
	bindsTasks := st.grant.GPUBind != "" || len(st.nodeGrant.PerTask) > 0
	return bindsTasks && !st.start.ShareDevices && !st.grant.Hidden
}

// gpuBindText returns the step's GPU binding in --gpu-bind syntax, or "" if it has none.
func (st *step) gpuBindText() string {
	if st.grant.GPUBind != "" {
		return st.grant.GPUBind
	}
	for _, d := range st.nodeGrant.PerTask {
		if d.Name == "gpu" {
			return "per_task:" + strconv.FormatUint(d.Count, 10)
		}
	}
	return ""
}

// deniedDevices returns the device files that the step may open but the task may not.
func (t *task) deniedDevices() []string {
	if t.step.cgroup == nil || !t.step.isolatesTaskDevices() || !t.step.runner.cfg.RestrictsDevices {
		return nil
	}
	return t.step.runner.cfg.Inventory().DeniedToStep(t.step.devices(), t.step.withSharedNumbering(t.devices()))
}

// withSharedNumbering returns the devices that a process of the step must be able to open in order to use own.
//
// Outside the host's mount namespace, Ascend's driver numbers the chips once for each namespace, by what its first process can open
// (uda_find_ns_node in Huawei's uda_access.c). All processes there must therefore open the same ones, and select theirs by position.
func (st *step) withSharedNumbering(own []*pb.AllocatedGres) []*pb.AllocatedGres {
	switch {
	case st.start.Container != nil:
		return addAscendChips(st.runner.cfg.Inventory(), own, st.devices())
	case !st.job.Hooks.MountNamespace.IsEmpty():
		return addAscendChips(st.runner.cfg.Inventory(), own, st.job.Launch.GetResources().GetDevices())
	}
	return own
}

// addAscendChips adds the Ascend chips in shared to own, unless that has none.
func addAscendChips(inv *inventory.Inventory, own, shared []*pb.AllocatedGres) []*pb.AllocatedGres {
	isChip := func(d inventory.Device) bool {
		return d.Name != gres.Shard && strings.HasPrefix(d.File, "/dev/davinci")
	}
	if !slices.ContainsFunc(inv.HeldDevices(own), isChip) {
		return own
	}
	own = slices.Clone(own)
	for _, d := range inv.HeldDevices(shared) {
		if isChip(d) {
			own = append(own, &pb.AllocatedGres{Name: d.Name, Index: []uint32{d.Index}})
		}
	}
	return own
}

// boundGPUs returns the GPUs among ids that bind assigns to the task, based on the task's cores.
// If the binding matches none, ok is false and the task gets the first GPU.
func (t *task) boundGPUs(bind *gres.Binding, ids []int) (out []int, ok bool) {
	inv := t.step.runner.cfg.Inventory()
	gpus := make([]gres.BindableDevice, len(ids))
	for i, id := range ids {
		gpus[i].Index = id
		if at := slices.IndexFunc(inv.Devices, func(d inventory.Device) bool { return d.Name == "gpu" && int(d.Index) == id }); at >= 0 {
			gpus[i].Cores, gpus[i].Socket = inv.CoresNear(inv.Devices[at])
		}
	}
	cores := make([]*bitset.Set, len(t.step.bindings))
	for i, b := range t.step.bindings {
		cores[i] = b.cores
	}
	global := inv.Unrestricted || !t.step.runner.cfg.HasCgroups
	picked, ok := bind.DevicesForTask(int(t.local), gpus, cores, global)
	for _, at := range picked {
		out = append(out, ids[at])
	}
	return out, ok
}

// gpuBindReport returns the text for the task's stderr: the binding if --gpu-bind=verbose is set,
// and an error if the option matches none of the step's GPUs. Masks and indexes are node-wide.
func (t *task) gpuBindReport() string {
	bind, ok := gres.ParseBinding(t.step.grant.GPUBind)
	all := t.step.deviceIndexes("gpu", "")
	if !ok || all.Empty() {
		return ""
	}
	assigned, matched := t.boundGPUs(&bind, all.Slice())
	text := ""
	if !matched {
		reason := "Invalid map or mask value specified."
		if bind.Kind == gres.BindPerTask {
			reason = fmt.Sprintf("Not enough gres to bind %d per task", bind.Count)
		}
		text = fmt.Sprintf("slurmstepd: error: "+reason+"\nslurmstepd: error: Bind request gres/gpu:%s does not specify any devices within the allocation for task %d. Binding to the first device in the allocation instead.\n",
			t.step.grant.GPUBind, t.local)
	}
	if bind.Verbose {
		list := make([]string, len(assigned))
		for i, id := range assigned {
			list[i] = strconv.Itoa(id)
		}
		ids := strings.Join(list, ",")
		text += fmt.Sprintf("gpu-bind: usable_gres=%s; bit_alloc=%s; local_inx=0; global_list=%s; local_list=%s\n", hexMask(bitset.Of(assigned...)), hexMask(all), ids, ids)
	}
	return text
}

// hexMask formats a set of device indexes as a hexadecimal bit mask.
func hexMask(s *bitset.Set) string {
	n := new(big.Int)
	for i := range s.All {
		n.SetBit(n, i, 1)
	}
	return fmt.Sprintf("0x%X", n)
}

// deviceFilter returns a predicate that reports whether one of the step's devices is assigned to
// the task. A task gets a share if the step requested devices per task, and otherwise all of them.
func (t *task) deviceFilter() func(name string, index int) bool {
	assigned := map[string]*bitset.Set{}
	for _, d := range t.step.nodeGrant.Devices {
		if assigned[d.Name] == nil {
			assigned[d.Name] = bitset.Of(t.assignedDevices(d.Name)...)
		}
	}
	return func(name string, index int) bool { return assigned[name].Has(index) }
}

// assignedDevices returns the indexes of the task's devices of one GRES name.
func (t *task) assignedDevices(name string) (assigned []int) {
	if bind, bound := gres.ParseBinding(t.step.grant.GPUBind); bound && name == "gpu" {
		assigned, _ = t.boundGPUs(&bind, t.step.deviceIndexes(name, "").Slice())
		return assigned
	}
	byTask := false
	for _, p := range t.step.nodeGrant.PerTask {
		if p.Name != name || p.Count == 0 {
			continue
		}
		byTask = true
		ids := t.step.deviceIndexes(name, p.Type).Slice()
		if name != "gpu" {
			assigned = append(assigned, window(ids, int(p.Count)*int(t.local), int(p.Count))...)
		} else if len(ids) > 0 {
			gpus, _ := t.boundGPUs(&gres.Binding{Kind: gres.BindPerTask, Count: int(p.Count)}, ids)
			assigned = append(assigned, gpus...)
		}
	}
	if !byTask {
		return t.step.deviceIndexes(name, "").Slice()
	}
	return assigned
}

// deviceIndexes returns the node-wide indexes of the step's devices with a GRES name and type. An
// empty type matches any.
func (st *step) deviceIndexes(name, typ string) *bitset.Set {
	out := &bitset.Set{}
	for _, d := range st.nodeGrant.Devices {
		if d.Name == name && (typ == "" || d.Type == typ) {
			out.Union(d.Index)
		}
	}
	return out
}

// window returns up to count elements of ids, starting at from.
func window(ids []int, from, count int) []int {
	from = min(from, len(ids))
	return ids[from:min(from+count, len(ids))]
}
