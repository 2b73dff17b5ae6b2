package hosts

import (
	"strings"

	"muster/api"
	"muster/conf/settings"
)

// defaultMailProgram is optional, because many sites send no mail and never set mail_prog.
const defaultMailProgram = "/bin/mail"

// programList collects the configured programs of a kind of host.
type programList []api.SiteProgram

// add appends the programs of a key. Unset keys, arguments and programs found through PATH are left out.
func (l *programList) add(key string, commands ...string) {
	for _, command := range commands {
		path, _, _ := strings.Cut(command, " ")
		if strings.HasPrefix(path, "/") {
			*l = append(*l, api.SiteProgram{Key: key, Path: path})
		}
	}
}

// controllerPrograms returns the programs that the leader runs. Any controller may become the leader.
func controllerPrograms(c *settings.Cluster) []api.SiteProgram {
	var l programList
	l.add("programs.prolog_slurmctld", c.Programs.PrologSlurmctld...)
	l.add("programs.epilog_slurmctld", c.Programs.EpilogSlurmctld...)
	l.add("policy.completion_program", c.Completion.Program)
	if c.Mail.Program != defaultMailProgram {
		l.add("policy.mail_prog", c.Mail.Program)
	} else {
		l = append(l, api.SiteProgram{Key: "policy.mail_prog", Path: defaultMailProgram, Loss: "job mail (--mail-type) is not sent"})
	}
	l.add("notify.program", c.Notify.Program)
	l.add("health.repair.program", c.Health.Repair.Program)
	l.add("power.suspend_program", c.Power.SuspendProgram)
	l.add("power.resume_program", c.Power.ResumeProgram)
	l.add("power.resume_fail_program", c.Power.ResumeFailProgram)
	return l
}

// nodePrograms returns the programs that every node runs.
func nodePrograms(c *settings.Cluster) []api.SiteProgram {
	var l programList
	l.add("programs.prolog", c.Programs.Prolog...)
	l.add("programs.epilog", c.Programs.Epilog...)
	l.add("programs.task_prolog", c.Programs.TaskProlog)
	l.add("programs.task_epilog", c.Programs.TaskEpilog)
	l.add("programs.reboot", c.Programs.Reboot)
	l.add("programs.unkillable_step_program", c.Programs.UnkillableStep)
	l.add("programs.health_check", c.Programs.HealthCheck.Program)
	l.add("health.preflight.program", c.Health.Node.Preflight.Program)
	l.add("recovery.stack_dump_program", c.Recovery.StackDumpProgram)
	return l
}
