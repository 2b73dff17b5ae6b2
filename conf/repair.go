package conf

import (
	"slices"
	"strings"

	"muster/health"
)

type repairTable struct {
	Steps            string  `toml:"steps" default:"reset,reboot,program" doc:"Comma-separated steps of the repair ladder, in order: reset (the GPU), reboot and program. reboot is skipped without [programs] reboot, and program without the key program. An empty string disables repairs."`
	Attempts         count   `toml:"attempts" default:"2" doc:"Number of times, up to 10, that a step is tried while it reports an error. A step that succeeds without curing the fault is not repeated."`
	RetryDelay       seconds `toml:"retry_delay" default:"30s" doc:"Time for the conditions to clear after the first attempt of a step, at least 5s in effect. It doubles with each further attempt. A polled fault must also last this long before it leads to a reboot or the program."`
	RecurrenceWindow seconds `toml:"recurrence_window" default:"24h" doc:"Time after a repair during which a new fault of the same GPU or node continues the ladder instead of starting it again."`
	MaxConcurrent    count   `toml:"max_concurrent" default:"10" doc:"Number of nodes on which a repair step may run at once."`
	Program          string  `toml:"program" doc:"The site's repair program, which the leader runs as the controller's user with the node's name as its argument. It must exist on every controller, and runs again if the leader changes in the meantime."`
	ResetServices    string  `toml:"reset_services" default:"nvidia-dcgm-exporter,dcgm-exporter,nvidia-dcgm" doc:"Comma-separated systemd units that keep GPUs open. muster-nvml stops the active ones in this order before a reset, and starts them again afterwards. Other GPU monitors get the list in MUSTER_RESET_SERVICES."`
	Timeout          seconds `toml:"timeout" default:"10m" doc:"Maximum time for a GPU reset or a run of program. Reboots use [timers] reboot_timeout."`
}

type preflightTable struct {
	Enabled bool    `toml:"enabled" default:"true" doc:"Check each node before a job starts there, and move the job to another node if the check fails."`
	Program string  `toml:"program" doc:"Additional check, run on the node as noded's user before the prolog. If it fails, the node raises a preflight condition and runs it again periodically until it succeeds."`
	Timeout seconds `toml:"timeout" default:"10s" doc:"Maximum run time of program. A program that exceeds it is killed and counts as failed."`
}

// buildRepair converts [health.repair].
func (b *builder) buildRepair() {
	const path = "health.repair"
	t := &b.schema.Health.Repair
	c := health.RepairConfig{
		Attempts:         uint32(t.Attempts),
		RetryDelay:       uint32(t.RetryDelay),
		RecurrenceWindow: uint32(t.RecurrenceWindow),
		MaxConcurrent:    uint32(t.MaxConcurrent),
		Program:          b.absolutePath(path, "program", t.Program),
		Timeout:          uint32(t.Timeout),
	}
	for name := range strings.FieldsSeq(strings.ReplaceAll(t.ResetServices, ",", " ")) {
		if strings.HasPrefix(name, "-") || strings.ContainsAny(name, "*?[/") {
			b.fail(path+".reset_services", "reset_services: %q: want the name of a systemd unit, such as nvidia-dcgm", name)
		}
		c.ResetServices = append(c.ResetServices, name)
	}
	for i, name := range strings.Fields(strings.ReplaceAll(t.Steps, ",", " ")) {
		step := parseEnum(b, path, "steps", name, health.StepReset, health.StepReboot, health.StepProgram)
		switch {
		case step == 0:
		case slices.Contains(c.Steps, step):
			b.fail(path+".steps", "steps: %s is listed twice; set attempts to retry a step", step)
		case step == health.StepReset && i > 0:
			b.fail(path+".steps", "steps: reset must come first, because the other steps take the whole node")
		default:
			c.Steps = append(c.Steps, step)
		}
	}
	if c.Program != "" && !slices.Contains(c.Steps, health.StepProgram) {
		b.fail(path+".program", `program: it would never run; add program to steps or remove the key`)
	}
	if c.Attempts > health.MaxRepairAttempts {
		b.fail(path+".attempts", "attempts: want at most %d", health.MaxRepairAttempts)
	}
	const maxRetryDelay = 24 * 60 * 60
	if c.RetryDelay > maxRetryDelay {
		b.fail(path+".retry_delay", "retry_delay: want at most 24h")
	}
	if c.Timeout == 0 {
		b.fail(path+".timeout", "timeout: want at least 1s")
	}
	b.file.Cluster.Health.Repair = c
}

// buildPreflight converts [health.preflight].
func (b *builder) buildPreflight() {
	const path = "health.preflight"
	t := &b.schema.Health.Preflight
	if t.Timeout == 0 {
		b.fail(path+".timeout", "timeout: want at least 1s")
	}
	if t.Enabled {
		program := b.absolutePath(path, "program", t.Program)
		b.file.Cluster.Health.Node.Preflight = health.PreflightConfig{Enabled: true, Program: program, Timeout: uint32(t.Timeout)}
	}
}
