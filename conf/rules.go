package conf

import (
	"cmp"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/partition"
)

// checkRules validates the submit rules. It must run after buildPartitions, because rules refer to
// partitions.
func (b *builder) checkRules() {
	for i := range b.schema.Cluster.Rules {
		r := &b.schema.Cluster.Rules[i]
		path := tablePath("rule", i)
		if !b.checkName(path, "rule", r.Name) || !b.define(path, "rule", r.Name) {
			continue
		}
		sets := len(r.SetPartitions) > 0 || r.SetAccount != "" || r.SetQOS != ""
		switch {
		case r.Reject == "" && !sets:
			b.fail(path, "rule %s has no action; add refuse, set_partitions, set_account or set_qos", r.Name)
		case r.Reject != "" && sets:
			b.fail(path, "rule %s both refuses the job and sets fields; keep one", r.Name)
		case strings.ContainsAny(r.Reject, "\n\r\x00\x1b"):
			b.fail(path+".refuse", "refuse: want one line of plain text")
		}
		b.checkPartitionsExist(path+".partitions", r.Partitions)
		b.checkPartitionsExist(path+".set_partitions", r.SetPartitions)
	}
}

// checkPartitionsExist records a problem for each name that is not a partition.
func (b *builder) checkPartitionsExist(path string, names []string) {
	for _, name := range names {
		if !slices.ContainsFunc(b.file.Cluster.Partitions, func(p partition.Partition) bool { return p.Name == name }) {
			b.fail(path, "partition %s does not exist", describe(name))
		}
	}
}

// buildSubmitScript adds the job submit script. The leader loads it before it applies the file.
func (b *builder) buildSubmitScript() {
	t := b.schema
	switch {
	case t.SubmitScript != "" && t.SubmitProgram != "":
		b.fail("submit.script", "script and program are both set; keep one")
	case t.SubmitScript != "" && t.SubmitEmbedded == "":
		b.fail("submit.script", "script: the file was not read; put the key on its own line below [submit], and use muster conf apply")
	case t.SubmitScript == "" && t.SubmitEmbedded != "":
		b.fail("submit.embedded", "embedded is set without script; remove it")
	}
	script := &b.file.Cluster.JobSubmit
	script.Source = cmp.Or(t.SubmitProgram, t.SubmitEmbedded)
	if script.Source == "" {
		*script = settings.JobSubmitScript{}
	}
}
