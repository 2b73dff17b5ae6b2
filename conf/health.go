package conf

import (
	"fmt"
	"math"
	"path/filepath"

	"muster/health"
)

// maxBreakerNodes bounds health.breaker_max_nodes, and with it the size of the breaker's state.
const maxBreakerNodes = 2000

type healthTable struct {
	DryRun          bool       `toml:"dry_run" default:"false" doc:"Record conditions and show the actions that the policy calls for, but do not carry them out."`
	GracePeriod     seconds    `toml:"grace_period" default:"3m" doc:"How long a fault that may pass, such as a port that is down, must last before jobs are asked to leave or a repair begins. New jobs stay away from the start."`
	Breaker         bool       `toml:"breaker" default:"true" doc:"Withhold the evictions and repairs of a check that fails on too many nodes at once, which usually points to a shared cause such as a switch."`
	BreakerWindow   seconds    `toml:"breaker_window" default:"5m" doc:"Time over which the circuit breaker counts nodes."`
	BreakerPercent  uint32     `toml:"breaker_percent" default:"20" doc:"Percentage of all nodes that the policy may act on, for each check, within breaker_window, from 1 to 100. Nodes that have recovered do not count."`
	BreakerMinNodes uint32     `toml:"breaker_min_nodes" default:"3" doc:"Number of nodes that the policy may act on even if breaker_percent yields fewer. It is lowered to breaker_max_nodes if that is smaller."`
	BreakerMaxNodes count      `toml:"breaker_max_nodes" default:"200" doc:"Number of nodes that the policy may act on even if breaker_percent yields more, up to 2000."`
	EscalateUsers   uint16     `toml:"escalate_users" default:"3" doc:"Number of users, from 2 to 100, whose jobs must encounter application errors such as Xid 31 on one GPU before its node is tested. An error is forgotten an hour after its last occurrence. 0 disables this."`
	MoveScore       faultScore `toml:"move_score" default:"0" doc:"Fault score, from 0.01 to 1000, at which a node gets the condition risk: it takes no new jobs, and those with --checkpoint-signal leave it. 0 means never."`
	Mounts          []string   `toml:"mounts" doc:"Mount points that every node must have. They are checked for hangs, and local ones for free space. Network file systems are checked without being listed, unless they are automounted."`

	Checks healthChecksTable `toml:"checks" doc:"Thresholds of the health checks that every node runs, and exceptions from them."`

	Probation          seconds `toml:"probation" default:"24h" doc:"How long wide jobs avoid a node after the repair of a hardware fault. 0 disables this, but not the tests after a repair."`
	MaxConcurrentTests count   `toml:"max_concurrent_tests" default:"32" doc:"Maximum number of test jobs on repaired nodes at a time. Tests on idle nodes start only while all such jobs together are fewer. It does not apply to muster health test."`

	Tests     []healthTestTable `toml:"test" doc:"A site-defined test, which runs as an exclusive job after a repair, on idle nodes or with muster health test."`
	Repair    repairTable       `toml:"repair" doc:"The repair ladder for conditions whose action is repair or fail."`
	Preflight preflightTable    `toml:"preflight" doc:"The check of a node before each job."`

	Requirements []healthRequireTable `toml:"require" doc:"Versions that nodes must have to get new jobs. A node must satisfy every table that applies to it."`

	Rules []healthRuleTable `toml:"rule" doc:"A row of the health policy. The first rule whose check, codes and severity all match a finding decides its action; an omitted key matches everything. Findings that no rule matches get the default action."`
}

type healthRuleTable struct {
	Check    string     `toml:"check" doc:"Name of a check, such as xid, gpu-lost or mount-hang."`
	Codes    errorCodes `toml:"codes" doc:"Error codes of the check, such as 109 or [13, 31] for xid."`
	Severity string     `toml:"severity" doc:"Severity of the finding: info, application, degraded or broken."`
	Action   string     `toml:"action" doc:"record (only record it and notify the affected jobs), drain (also keep new jobs off the GPU or node), repair (also repair it once idle) or fail (also end the affected jobs now). Required."`
}

// errorCodes is a list of positive numbers, written as 109 or [13, 31].
type errorCodes []uint32

func (e *errorCodes) set(v any) error {
	items, isList := v.([]any)
	if !isList {
		items = []any{v}
	}
	if len(items) == 0 {
		return fmt.Errorf("want at least one code; omit the key to match all codes")
	}
	for _, item := range items {
		var code count
		if err := code.set(item); err != nil {
			return err
		}
		*e = append(*e, uint32(code))
	}
	return nil
}

// faultScore is a number of faults, written as 2 or 0.5.
type faultScore float64

func (s *faultScore) set(v any) error {
	score, ok := v.(float64)
	if whole, isWhole := v.(int64); isWhole {
		score = float64(whole)
		ok = true
	}
	isInRange := score == 0 || score >= 0.01 && score <= 1000
	if !ok || !isInRange {
		return fmt.Errorf("want a fault score from 0.01 to 1000, or 0, got %s", describe(v))
	}
	*s = faultScore(score)
	return nil
}

func (b *builder) buildHealth() {
	t := &b.schema.Health
	c := &b.file.Cluster.Health
	c.DryRun = t.DryRun
	c.GraceSeconds = uint32(t.GracePeriod)
	c.MoveScore = uint32(math.Round(float64(t.MoveScore) * 1000))
	c.Breaker = b.healthBreaker(t)
	c.EscalateUsers = uint32(t.EscalateUsers)
	if t.EscalateUsers == 1 || t.EscalateUsers > 100 {
		b.fail("health.escalate_users", "escalate_users: want 2 to 100, or 0 to disable escalation")
	}
	for _, mount := range t.Mounts {
		if !filepath.IsAbs(mount) {
			b.fail("health.mounts", "mounts: %s is not an absolute path", describe(mount))
		}
		c.Node.Mounts = append(c.Node.Mounts, filepath.Clean(mount))
	}
	c.Node.Checks = b.healthChecks(&t.Checks)
	b.buildRepair()
	b.buildPreflight()
	for i := range t.Requirements {
		c.Requirements = append(c.Requirements, b.healthRequirement(tablePath("health.require", i), &t.Requirements[i]))
	}
	for i := range t.Rules {
		c.Rules = append(c.Rules, b.healthRule(tablePath("health.rule", i), &t.Rules[i]))
	}
}

func (b *builder) healthBreaker(t *healthTable) health.BreakerConfig {
	if t.BreakerWindow == 0 {
		b.fail("health.breaker_window", "breaker_window: want at least 1s; set breaker = false to disable the breaker")
	}
	if t.BreakerPercent < 1 || t.BreakerPercent > 100 {
		b.fail("health.breaker_percent", "breaker_percent: want 1 to 100, got %d", t.BreakerPercent)
	}
	if t.BreakerMaxNodes > maxBreakerNodes {
		b.fail("health.breaker_max_nodes", "breaker_max_nodes: want at most %d; set breaker = false to disable the breaker", maxBreakerNodes)
	}
	_, minIsSet := b.lines["health.breaker_min_nodes"]
	if minIsSet && t.BreakerMinNodes > uint32(t.BreakerMaxNodes) {
		b.fail("health.breaker_min_nodes", "breaker_min_nodes: %d is more than breaker_max_nodes (%d)", t.BreakerMinNodes, t.BreakerMaxNodes)
	}
	if !t.Breaker {
		return health.BreakerConfig{}
	}
	return health.BreakerConfig{
		Window:   uint32(t.BreakerWindow),
		Percent:  t.BreakerPercent,
		MinNodes: t.BreakerMinNodes,
		MaxNodes: uint32(t.BreakerMaxNodes),
	}
}

func (b *builder) healthRule(path string, t *healthRuleTable) health.Rule {
	rule := health.Rule{Codes: t.Codes}
	if t.Check != "" {
		rule.Check = parseEnum(b, path, "check", t.Check, health.Checks()...)
	}
	isCheckInvalid := t.Check != "" && rule.Check == ""
	if len(t.Codes) > 0 && !rule.Check.HasCodes() && !isCheckInvalid {
		b.fail(path+".codes", `codes: the rule needs a check that has codes; set one, such as check = "xid", or remove the key`)
	}
	if t.Severity != "" {
		rule.Severity = parseEnum(b, path, "severity", t.Severity, health.Severities()...)
	}
	if t.Action == "" {
		b.fail(path, `the health rule has no action; add action = "record", "drain", "repair" or "fail"`)
		return rule
	}
	rule.Action = parseEnum(b, path, "action", t.Action, health.ActionRecord, health.ActionDrain, health.ActionRepair, health.ActionFail)
	if t.Check == "" && t.Severity == "" && rule.Action != health.ActionRecord {
		b.fail(path, "the health rule would act on every finding, including harmless ones; add a check or a severity")
	}
	return rule
}

// parseEnum returns the member of values that prints as text. If there is none, it records a problem
// and returns the zero value.
func parseEnum[T any](b *builder, path, key, text string, values ...T) T {
	var names []string
	byName := map[string]T{}
	for _, v := range values {
		name := fmt.Sprint(v)
		names = append(names, name)
		byName[name] = v
	}
	return byName[b.oneOf(path, key, text, names...)]
}
