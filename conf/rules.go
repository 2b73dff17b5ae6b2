package conf

import (
	"cmp"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// buildRules adds the submit rules. It must run after buildPartitions, because rules refer to
// partitions.
func (b *builder) buildRules() {
	for i := range b.schema.Rules {
		r := &b.schema.Rules[i]
		path := tablePath("rule", i)
		if !b.checkName(path, "rule", r.Name) || !b.define(path, "rule", r.Name) {
			continue
		}
		sets := len(r.SetPartitions) > 0 || r.SetAccount != "" || r.SetQOS != ""
		switch {
		case r.Refuse == "" && !sets:
			b.fail(path, "rule %s has no action; add refuse, set_partitions, set_account or set_qos", r.Name)
		case r.Refuse != "" && sets:
			b.fail(path, "rule %s both refuses the job and sets fields; keep one", r.Name)
		case strings.ContainsAny(r.Refuse, "\n\r\x00\x1b"):
			b.fail(path+".refuse", "refuse: want one line of plain text")
		}
		b.checkPartitionsExist(path+".partitions", r.Partitions)
		b.checkPartitionsExist(path+".set_partitions", r.SetPartitions)
		b.file.Cluster.Rules = append(b.file.Cluster.Rules, settings.SubmitRule{
			Users: r.Users, Groups: r.Groups, Accounts: r.Accounts, Partitions: r.Partitions, QOS: r.QOS,
			Device: r.Device, NodesOver: uint32(r.NodesOver), TimeOver: job.Minutes(r.TimeOver),
			Reject: r.Refuse, SetPartitions: r.SetPartitions, SetAccount: r.SetAccount, SetQOS: r.SetQOS,
		})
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

// maxScriptTimeout, in seconds, leaves time to answer a submission before its command gives up.
const maxScriptTimeout = 30

// buildSubmitScript adds the job submit script. The leader loads it before it applies the file.
func (b *builder) buildSubmitScript() {
	t := &b.schema.Submit
	if t.OnFailure != "refuse" && t.OnFailure != "admit" {
		b.fail("submit.on_failure", "on_failure: %s: want refuse or admit", describe(t.OnFailure))
	}
	if t.Timeout == 0 || t.Timeout > maxScriptTimeout {
		b.fail("submit.timeout", "timeout: want 1s to %ds", maxScriptTimeout)
	}
	switch {
	case t.Script != "" && t.Program != "":
		b.fail("submit.script", "script and program are both set; keep one")
	case t.Script != "" && t.Embedded == "":
		b.fail("submit.script", "script: the file was not read; put the key on its own line below [submit], and use muster conf apply")
	case t.Script == "" && t.Embedded != "":
		b.fail("submit.embedded", "embedded is set without script; remove it")
	}
	if source := cmp.Or(t.Program, t.Embedded); source != "" {
		b.file.Cluster.JobSubmit = settings.JobSubmitScript{
			Source: source, Interpreter: t.Interpreter, Timeout: uint32(t.Timeout), FailOpen: t.OnFailure == "admit",
		}
	}
}
