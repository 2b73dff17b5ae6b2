package conf

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// assumption is a key that the file omits, and that has its recommended value.
type assumption struct {
	field   reflect.Value
	setting *setting
}

// assume gives an omitted key its recommended value, if it has one and the cluster has chosen those.
func (d *decoder) assume(path string, s *setting, field reflect.Value) {
	if d.defaults != settings.RecommendedDefaults || !s.key.isRecommended() {
		return
	}
	s.isAssumed = true
	d.assumed[path] = assumption{field, s}
	d.adapt(path, s.key.tagValue("recommended"))
}

// isAssumed reports whether the key at path has its recommended value because the file omits it.
func (d *decoder) isAssumed(path string) bool {
	_, ok := d.assumed[path]
	return ok
}

// adapt replaces the recommended value of the key at path, unless the file sets the key.
func (d *decoder) adapt(path string, raw any) {
	if a, ok := d.assumed[path]; ok {
		a.setting.value = d.decodeValue(path, a.setting.key, raw, a.field)
	}
}

// yield gives the key at path Slurm's default, unless the file sets the key.
func (d *decoder) yield(path string) {
	if a, ok := d.assumed[path]; ok {
		d.adapt(path, a.setting.key.tagValue("default"))
		a.setting.isAssumed = false
		delete(d.assumed, path)
	}
}

// yieldToStatedKeys withdraws the recommended values that contradict a key of the file. It runs before anything is built.
func (b *builder) yieldToStatedKeys() {
	p := &b.schema.Cluster.Policy
	w := &p.Priority
	if !w.Multifactor && w.Shortness == 0 { // the file asks for the order of submission
		b.yield("policy.order")
	}
	if p.Order == partition.OrderSlurm || ranksUsersOtherwise(w) {
		b.yield("priority.take_turns")
	}
	if !w.Multifactor || slices.ContainsFunc(priorityWeights, func(name string) bool { return b.stated["priority."+name] }) {
		b.yield("priority.qos") // the site has its own scale
		b.yield("priority.association")
	}
	if b.isStated("policy.enforce") && len(p.Enforce) == 0 {
		b.yield("policy.enforce_defined")
	}
	if b.schema.DefMemPerNode > 0 || !p.TrackMemory {
		b.yield("policy.def_mem_per_cpu")
	}
	if !p.TrackMemory {
		b.yield("policy.mem_spec_percent")
	}
}

// priorityWeights lists the keys of [priority] that weigh a factor of the multifactor priority.
var priorityWeights = []string{"age", "fair_share", "job_size", "partition", "qos", "association", "tres"}

// ranksUsersOtherwise reports whether w has a setting that excludes take_turns.
func ranksUsersOtherwise(w *partition.Priority) bool {
	return w.FairShare > 0 || w.Classic || !w.Multifactor
}

// fitMemoryDefaults adapts the recommended mem_spec_percent and def_mem_per_cpu to the nodes and partitions. Both depend
// on hardware that may be detected later, so the policy also gets what the state machine needs to continue this.
func (b *builder) fitMemoryDefaults() {
	p := &b.file.Cluster.Policy
	if b.isAssumed("policy.mem_spec_percent") {
		p.StatedMemory = b.statedMemory()
	}
	if !b.isAssumed("policy.def_mem_per_cpu") {
		return
	}
	mb := uint64(math.MaxUint64)
	for _, n := range b.tableNodes {
		hardware := n.Declared
		if hardware.CPUs == 0 || hardware.MemoryMB == 0 {
			mb = min(mb, b.schema.DefMemPerCPU)
			continue
		}
		if n.Omitted&partition.KeyMemSpec != 0 {
			hardware.MemSpecMB = p.SystemMemoryMB(hardware, &n.GRES)
		}
		mb = min(mb, hardware.MemoryPerCPU())
	}
	if len(b.tableNodes) > 0 {
		b.adapt("policy.def_mem_per_cpu", int64(mb))
	}
	p.DefMemory.MB = b.schema.DefMemPerCPU
	p.DefMemoryCeiling = b.schema.DefMemPerCPU
}

// statedMemory returns the defaults and limits of memory that the file sets.
func (b *builder) statedMemory() []job.Memory {
	var list []job.Memory
	add := func(amounts ...job.Memory) {
		for _, m := range amounts {
			if m.MB > 0 && !slices.Contains(list, m) {
				list = append(list, m)
			}
		}
	}
	policy := &b.file.Cluster.Policy
	if !b.isAssumed("policy.def_mem_per_cpu") {
		add(policy.DefMemory)
	}
	add(policy.MaxMemory, job.Memory{Per: job.MemoryPerGPU, MB: policy.GPUDefaults.MemoryMB})
	for _, p := range b.file.Cluster.Partitions {
		add(p.DefMemory, p.MaxMemory, job.Memory{Per: job.MemoryPerGPU, MB: p.GPUDefaults.MemoryMB})
	}
	return list
}

// fitBillingWeights adapts the recommended tres_billing_weights of the partitions to the declared nodes. An accelerator weighs as
// much as the CPUs that come with it, on the node that has most. Memory that is not tracked blocks no job, so it is free.
func (b *builder) fitBillingWeights(partitions int) {
	if b.defaults != settings.RecommendedDefaults {
		return
	}
	var blank partitionTable
	b.decodeTable("partition", nil, &blank)
	isNamed := func(tres string) func(string) bool {
		return func(weight string) bool { return strings.HasPrefix(weight, tres+"=") }
	}
	list := blank.Billing
	if !b.file.Cluster.Policy.TrackMemory {
		list = slices.DeleteFunc(list, isNamed("mem"))
	}
	for _, name := range gres.AcceleratorNames() {
		var most uint64
		for _, n := range b.tableNodes {
			if count := n.GRES.Totals().Count(name); count > 0 {
				most = max(most, (uint64(n.Declared.CPUs)+count-1)/count)
			}
		}
		if most > 0 {
			list = append(slices.DeleteFunc(list, isNamed("gres/"+name)), fmt.Sprintf("gres/%s=%d", name, most))
		}
	}
	b.file.Cluster.Policy.DefBilling = b.billingWeights("partition", list)
	var weights []any
	for _, weight := range list {
		weights = append(weights, weight)
	}
	for i := range partitions {
		b.adapt(tablePath("partition", i)+".tres_billing_weights", weights)
	}
}

// Assumed returns the keys that have a recommended value because the file omits them, as lines such as
// "policy: order = balanced".
func (f *File) Assumed() []string {
	var lines []string
	add := func(table string, s setting) {
		if !s.isAssumed {
			return
		}
		line := fmt.Sprintf("%s: %s = %s", table, s.key.name, s.value)
		if s.key.name == "mem_spec_percent" && len(f.Cluster.Policy.StatedMemory) > 0 {
			line += ", or less on a node where the file's defaults and limits of memory need the rest"
		}
		lines = append(lines, line)
	}
	partitions := [][]setting{f.implicitPartition}
	for _, s := range f.settings {
		add(s.key.table, s)
		if s.key.path() == "partition" {
			partitions = append(partitions, s.entries...)
		}
	}
	for _, entry := range partitions {
		for _, s := range entry {
			add("partition "+entry[0].value, s)
		}
	}
	return lines
}
