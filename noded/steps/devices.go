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
	"muster/noded/inventory"
)

// devices are the variables of the task's GPUs: its own share of the step's, or
// all of them. A step without GPUs does not see those of its job.
func (t *task) devices() []string {
	var ids []string // those that the task is bound to
	mine := t.given()
	total := uint64(0)
	for _, d := range t.step.part.Devices {
		if d.Name == "gpu" && d.Count > 0 { // else it has shards of them
			total += d.Count
			for i := range d.Index.All {
				if mine(d.Name, i) {
					ids = append(ids, strconv.Itoa(i))
				}
			}
		}
	}
	held := t.step.job.Launch.GetPart().GetDevices()
	var out []string
	for _, name := range t.step.runner.cfg.Inventory().DeviceVariables() {
		out = append(out, name+unsetMark) // of the job, or from where srun was called; set again below
	}
	for _, v := range t.step.runner.visible(held, nil) {
		name, _, _ := strings.Cut(v, "=")
		out = append(out, name+unsetMark)
	}
	if len(ids) == 0 && hasGPU(held) {
		out = append(out, "SLURM_GPUS_ON_NODE"+unsetMark)
	}
	open := t.step.devices()
	given := t.given()
	if len(t.withheld()) > 0 {
		open = t.own()
		given = nil
	}
	for _, v := range t.step.runner.visible(open, given) {
		name, _, _ := strings.Cut(v, "=")
		out = slices.DeleteFunc(out, func(e string) bool { return e == name+unsetMark })
		out = append(out, v)
	}
	if text := t.step.bindText(); text != "" && total > 0 {
		out = append(out, "SLURMD_TRES_BIND=gres/gpu:"+text)
	}
	if len(ids) > 0 {
		out = append(out, "SLURM_STEP_GPUS="+strings.Join(ids, ","), "SLURM_GPUS_ON_NODE="+strconv.FormatUint(total, 10))
	}
	return append(out, t.step.shardsVariable()...)
}

// shardsVariable says how many shards the step has on this node, if its job has any.
func (st *step) shardsVariable() []string {
	const name = "SLURM_SHARDS_ON_NODE"
	for _, d := range st.part.Devices {
		if d.Name == gres.Shard {
			return []string{name + "=" + strconv.FormatUint(d.Count, 10)}
		}
	}
	if slices.ContainsFunc(st.job.Launch.GetPart().GetDevices(), func(d *pb.PartDevice) bool { return d.Name == gres.Shard }) {
		return []string{name + unsetMark}
	}
	return nil
}

// visible are the variables for the devices that a job, or given one of its tasks, is to use.
func (r *Runner) visible(held []*pb.PartDevice, given func(name string, index int) bool) []string {
	return r.cfg.Inventory().Visible(held, given, r.cfg.DeviceRules)
}

// devices are those of the step on this node: all that it can open.
func (st *step) devices() []*pb.PartDevice {
	var out []*pb.PartDevice
	for _, d := range st.part.Devices {
		p := &pb.PartDevice{Name: d.Name}
		for i := range d.Index.All {
			p.Index = append(p.Index, uint32(i))
		}
		out = append(out, p)
	}
	return out
}

// own are the devices that are the task's.
func (t *task) own() []*pb.PartDevice {
	given := t.given()
	out := t.step.devices()
	for _, d := range out {
		d.Index = slices.DeleteFunc(d.Index, func(i uint32) bool { return !given(d.Name, int(i)) })
	}
	return out
}

// byTask tells whether tasks may have other devices than their step, and can't open the
// others then (srun(1), --gpu-bind, --gpus-per-task, --gres-flags=allow-task-sharing).
func (st *step) byTask() bool {
	return (st.grant.GPUBind != "" || len(st.part.PerTask) > 0) && !st.start.ShareDevices && !st.grant.Hidden
}

// bindText is how the step's tasks are bound to GPUs, as --gpu-bind has it; "" for not at all.
func (st *step) bindText() string {
	if st.grant.GPUBind != "" {
		return st.grant.GPUBind
	}
	for _, d := range st.part.PerTask {
		if d.Name == "gpu" {
			return "per_task:" + strconv.FormatUint(d.Count, 10)
		}
	}
	return ""
}

// withheld are the device files that the step may open and the task may not.
func (t *task) withheld() []string {
	if t.step.group == nil || !t.step.byTask() || !t.step.runner.cfg.DeviceRules {
		return nil
	}
	return t.step.runner.cfg.Inventory().Withheld(t.step.devices(), t.own())
}

// joins are the groups that the task is started in.
func (t *task) joins() (v1 []string, v2 string, err error) {
	if files := t.withheld(); len(files) > 0 {
		return t.step.group.Task("task_"+strconv.FormatUint(uint64(t.rank), 10), files)
	}
	v1, v2 = t.step.joins()
	return v1, v2, nil
}

// bound are the GPUs of a list that --gpu-bind gives the task; ok is false where it names none, and
// the task gets the first. It goes by the cores that the task is bound to.
func (t *task) bound(bind *gres.Binding, ids []int) (out []int, ok bool) {
	v := t.step.runner.cfg.Inventory()
	list := make([]gres.Bindable, len(ids))
	for i, id := range ids {
		list[i].Index = id
		if at := slices.IndexFunc(v.Devices, func(d inventory.Device) bool { return d.Name == "gpu" && int(d.Index) == id }); at >= 0 {
			list[i].Cores = v.Devices[at].Cores
		}
	}
	cores := func(task int) *bitset.Set { return t.step.bindings[task].cores }
	global := v.Open || !t.step.runner.cfg.Groups
	places, ok := bind.Pick(int(t.local), list, cores, global)
	for _, at := range places {
		out = append(out, ids[at])
	}
	return out, ok
}

// bindReport is what the task says of its GPUs before it runs: with --gpu-bind=verbose which they
// are, and always if the option names none of the step's. Masks and numbers are the node's.
func (t *task) bindReport() string {
	bind, ok := gres.ParseBinding(t.step.grant.GPUBind)
	all := t.step.numbers("gpu", "")
	if !ok || all.Empty() {
		return ""
	}
	mine, named := t.bound(&bind, all.Slice())
	text := ""
	if !named {
		why := "Invalid map or mask value specified."
		if bind.Kind == gres.BindPerTask {
			why = fmt.Sprintf("Not enough gres to bind %d per task", bind.Count)
		}
		text = fmt.Sprintf("slurmstepd: error: "+why+"\nslurmstepd: error: Bind request gres/gpu:%s does not specify any devices within the allocation for task %d. Binding to the first device in the allocation instead.\n",
			t.step.grant.GPUBind, t.local)
	}
	if bind.Verbose {
		list := make([]string, len(mine))
		for i, id := range mine {
			list[i] = strconv.Itoa(id)
		}
		ids := strings.Join(list, ",")
		text += fmt.Sprintf("gpu-bind: usable_gres=%s; bit_alloc=%s; local_inx=0; global_list=%s; local_list=%s\n", bitMask(bitset.Of(mine...)), bitMask(all), ids, ids)
	}
	return text
}

// bitMask writes a set of devices as a number to the base of 16.
func bitMask(s *bitset.Set) string {
	n := new(big.Int)
	for i := range s.All {
		n.SetBit(n, i, 1)
	}
	return fmt.Sprintf("0x%X", n)
}

// given tells which devices of the step are the task's: a share for each task
// where the step asked by task, else all.
func (t *task) given() func(name string, index int) bool {
	mine := map[string]*bitset.Set{}
	for _, d := range t.step.part.Devices {
		if mine[d.Name] == nil {
			mine[d.Name] = bitset.Of(t.givenOf(d.Name)...)
		}
	}
	return func(name string, index int) bool { return mine[name].Has(index) }
}

// givenOf lists the task's devices of one name.
func (t *task) givenOf(name string) (mine []int) {
	if bind, bound := gres.ParseBinding(t.step.grant.GPUBind); bound && name == "gpu" {
		mine, _ = t.bound(&bind, t.step.numbers(name, "").Slice())
		return mine
	}
	byTask := false
	for _, p := range t.step.part.PerTask {
		if p.Name != name || p.Count == 0 {
			continue
		}
		byTask = true
		ids := t.step.numbers(name, p.Type).Slice()
		if name != "gpu" {
			mine = append(mine, window(ids, int(p.Count)*int(t.local), int(p.Count))...)
		} else if near, ok := t.bound(&gres.Binding{Kind: gres.BindPerTask, Count: int(p.Count)}, ids); ok {
			mine = append(mine, near...)
		}
	}
	if !byTask {
		return t.step.numbers(name, "").Slice()
	}
	return mine
}

// numbers are the node's numbers of the step's devices of a name and a type; "" is any type.
func (st *step) numbers(name, typ string) *bitset.Set {
	out := &bitset.Set{}
	for _, d := range st.part.Devices {
		if d.Name == name && (typ == "" || d.Type == typ) {
			out.Union(d.Index)
		}
	}
	return out
}

// window is a stretch of a list, as far as it goes.
func window(ids []int, from, count int) []int {
	from = min(from, len(ids))
	return ids[from:min(from+count, len(ids))]
}

func hasGPU(devices []*pb.PartDevice) bool {
	return slices.ContainsFunc(devices, func(d *pb.PartDevice) bool { return d.Name == "gpu" })
}
