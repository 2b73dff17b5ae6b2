package conf

import (
	"slices"
	"strings"

	"muster/conf/dormant"
	"muster/conf/settings"
	"muster/health"
	"muster/partition"
)

// DormantKey is a key of a file that has no effect, because of another key.
type DormantKey struct {
	dormant.Setting
	Line int
}

// CheckDormant returns an *Error that lists f.Dormant, or nil if there are none. It is for a file that no cluster has accepted
// yet. A file that states defaults = "slurm" or "keep" passes, because it describes a site that has run with these keys.
func (f *File) CheckDormant(name string) error {
	if len(f.Dormant) == 0 || f.Cluster.Defaults == settings.SlurmDefaults || KeepsDefaults(f.Cluster.Source) {
		return nil
	}
	return DormantError(name, f.Dormant)
}

// DormantError returns the refusal of keys in the named file.
func DormantError(name string, keys []DormantKey) *Error {
	e := &Error{Name: name}
	for _, k := range keys {
		e.Problems = append(e.Problems, Problem{k.Line, k.String() + "; " + dormant.Remedy})
	}
	return e
}

// prerequisite says what some keys of a table need in order to have an effect.
type prerequisite struct {
	table, keys string // keys are separated by spaces
	isMet       bool
	missing     string
}

// prerequisites lists the dependencies between keys that a released version has accepted. Those of a new key are ordinary errors.
func (b *builder) prerequisites() []prerequisite {
	c := &b.schema.Cluster
	programs, weights, repair := &b.file.Cluster.Programs, &c.Policy.Priority, &c.Health.Repair
	hooks := len(programs.Prolog) + len(programs.PrologSlurmctld) + len(programs.Epilog) + len(programs.EpilogSlurmctld) + len(programs.TaskEpilog)
	check := &programs.HealthCheck
	hasHTTP := len(b.file.Cluster.HTTP.Endpoints) > 0
	hasMetrics := !c.Access.NoMetrics
	hasAlerts := c.Notify.Webhook+c.Notify.WebhookFile+c.Notify.Program != ""
	return []prerequisite{
		{"timers", "reboot_timeout", programs.Reboot != "", "reboot in [programs]"},
		{"programs", "prolog_epilog_timeout", hooks > 0, "a prolog or epilog"},
		{"programs", "interactive_step_options", programs.UseInteractiveStep, "use_interactive_step = true"},
		{"programs", "health_check", check.RunsAtStart(true), "health_check_interval, or health_check_node_state = START_ONLY or REBOOT_ONLY"},
		{"programs", "health_check_interval health_check_node_state health_check_timeout", check.Program != "", "health_check"},
		{"programs", "health_check_interval", check.States&settings.HealthCheckAny != 0, "a periodic health_check_node_state, such as ANY"},
		{"submit", "interpreter timeout on_failure", b.file.Cluster.JobSubmit.Source != "", "script or program"},
		{"recovery", "stack_dump_privileged", c.Recovery.StackDumpProgram != "", "stack_dump_program"},
		{"recovery", "straggler_percent", c.Recovery.StragglerWindow > 0, "a straggler_window above 0"},
		{"recovery", "max_restarts_limit", c.Recovery.MaxRestartsLimit >= c.Recovery.MaxRestarts, "a max_restarts that is no higher"},
		{"power", "resume_fail_program suspend_timeout resume_timeout suspend_rate resume_rate suspend_exc_nodes suspend_exc_parts suspend_exc_states " +
			"idle_on_node_suspend", c.Power.IsEnabled(), dormant.PowerPrograms},
		{"policy", "preempt_mode", c.Policy.Preempt.Type != "" || b.file.Cluster.Policy.Preempt.Mode == partition.PreemptOff, `preempt = "qos" or "partition_prio"`},
		{"policy", "oom_kill_step", c.Policy.Tasks.ConstrainMemory, "constrain_memory = true"},
		{"policy", "hold_on_prolog_fail", len(programs.Prolog) > 0, "prolog in [programs]"},
		{"policy", "mail_domain", c.Mail.Program != "", "mail_prog"},
		{"policy", "currency", len(c.Pricing.Prices) > 0, "prices"},
		{"priority", strings.Join(priorityWeights, " "), weights.Multifactor, "multifactor = true"},
		{"priority", "max_age", weights.Age > 0, "the weight age"},
		{"priority", "favor_small", weights.JobSize > 0, "the weight job_size"},
		{"priority", "fair_share_damping", weights.Classic, `fair_share_rule = "classic"`},
		{"priority", "billing", slices.ContainsFunc(b.file.Cluster.Partitions, func(p partition.Partition) bool { return len(p.Billing) > 0 }),
			"tres_billing_weights in a [[partition]]"},
		{"gres", "visible", b.declaresVisibleGRES(), "each of its names in the gres of a [[node]]"},
		{"notify", "min_severity", hasAlerts, "webhook, webhook_file or program"},
		{"notify", "timeout", hasAlerts || len(c.Notify.UserWebhookHosts) > 0, "webhook, webhook_file or program"},
		{"health", "breaker_percent breaker_max_nodes", b.schema.Breaker, "breaker = true"},
		{"health.preflight", "program", c.Health.Node.Preflight.Enabled, "enabled = true"},
		{"health.preflight", "timeout", c.Health.Node.Preflight.Program != "", "program"},
		{"health.repair", "attempts recurrence_window max_concurrent timeout", len(repair.Steps) > 0, "steps"},
		{"health.repair", "reset_services", slices.Contains(repair.Steps, health.StepReset), "reset in steps"},
		{"health.repair", "reset_services", !strings.Contains(strings.Join(repair.ResetServices, " "), "fabricmanager"),
			"a list that omits the fabric manager, which is never stopped because its restart breaks NCCL"},
		{"health.repair", "steps", programs.Reboot != "" || !slices.Contains(repair.Steps, health.StepReboot), "reboot in [programs], for its step reboot"},
		{"health.repair", "steps", repair.Program != "" || !slices.Contains(repair.Steps, health.StepProgram), "the key program, for its step program"},
		{"containers", "mount_home remap_root writable scope mounts cdi_dirs insecure_registries internal_registries mirrors", !c.Access.NoContainers, "containers = true in [access]"},
		{"web", "url cert_file key_file session_lifetime oidc_issuer", hasHTTP, "a controller whose http_port is not 0"},
		{"web", "http_trusted_networks http_ignore_private_data", hasMetrics, "metrics = true in [access]"},
		{"web", "http_ignore_private_data", len(c.Policy.Permissions.PrivateData) > 0, "private_data in [policy]"},
		{"gateway", "cert_file key_file", c.Gateway.URL != "", "url"},
	}
}

// findDormant fills in File.Dormant. A key that has a default value is never dormant, so a file may spell out the defaults.
func (b *builder) findDormant() {
	add := func(path string, s dormant.Setting) {
		b.file.Dormant = append(b.file.Dormant, DormantKey{s, b.lines.lookup(path)})
	}
	need := func(table, subject, key string, isMet bool, missing string) {
		if b.stated[table+"."+key] && !isMet {
			add(table+"."+key, dormant.Setting{Subject: subject, Name: key, Missing: missing})
		}
	}
	for _, p := range b.prerequisites() {
		for key := range strings.FieldsSeq(p.keys) {
			need(p.table, "["+p.table+"]", key, p.isMet, p.missing)
		}
	}
	c := &b.file.Cluster
	for i, t := range b.schema.Controllers {
		need(tablePath("controller", i), "controller "+t.Name, "http_bind", t.HTTPPort != 0, "an http_port other than 0")
	}
	for i, r := range c.Health.Rules {
		need(tablePath("health.rule", i), "the health rule for "+string(r.Check), "check", !slices.Contains(c.Health.Node.Checks.Disabled, r.Check),
			"that check, which disable in [health.checks] turns off")
	}
	for _, t := range c.Topologies {
		isUsed := slices.ContainsFunc(c.Partitions, func(p partition.Partition) bool { return p.Topology == t.Name })
		if !isUsed && t.Name != partition.DomainTopology {
			kind := map[bool]string{true: "block", false: "switch"}[t.Block]
			add(b.definedAt[kind+" of topology "+t.Name+" "+t.Leaves[0].Name],
				dormant.Setting{Subject: "topology " + t.Name, Name: "[[" + kind + "]]", Missing: "topology = " + quote(t.Name) + " in a [[partition]]"})
		}
	}
	cluster := dormant.Cluster{Settings: c}
	for _, s := range cluster.InPolicy() {
		add(strings.Trim(s.Subject, "[]")+"."+s.Name, s)
	}
	for i := range c.Partitions {
		for _, s := range cluster.InPartition(&c.Partitions[i]) {
			add(b.definedAt["partition "+c.Partitions[i].Name]+"."+s.Name, s)
		}
	}
	slices.SortStableFunc(b.file.Dormant, func(x, y DormantKey) int { return x.Line - y.Line })
}

// declaresVisibleGRES reports whether every name in gres.visible is that of a GRES in a [[node]] table.
func (b *builder) declaresVisibleGRES() bool {
	for name := range b.schema.VisibleDevices {
		if !slices.ContainsFunc(b.tableNodes, func(n partition.Node) bool { return n.GRES.Totals().Count(name) > 0 }) {
			return false
		}
	}
	return true
}
