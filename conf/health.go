package conf

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"muster/health"
)

// The values of health.Config that have no key.
const (
	breakerWindow   = 5 * 60 // seconds
	breakerMinNodes = 3
	escalateUsers   = 3
	// The time that a fault has to clear after a repair step is grace_period within these bounds, in seconds.
	minRetryDelay = 1
	maxRetryDelay = 30
)

func (b *builder) buildHealth() {
	c := &b.file.Cluster.Health
	c.EscalateUsers = escalateUsers
	c.Repair.RetryDelay = min(max(c.GraceSeconds, minRetryDelay), maxRetryDelay)
	c.Breaker.Window = breakerWindow
	c.Breaker.MinNodes = breakerMinNodes
	if !b.schema.Breaker {
		c.Breaker = health.BreakerConfig{}
	}
	if !c.Node.Preflight.Enabled {
		c.Node.Preflight = health.PreflightConfig{}
	}
	if c.Repair.Program != "" && !slices.Contains(c.Repair.Steps, health.StepProgram) {
		b.fail("health.repair.program", "program: it would never run; add program to steps or remove the key")
	}
	origins := map[health.Check]string{
		health.CheckTest: "the [[health.test]] table", health.CheckVersion: "the [[health.require]] table", health.CheckRisk: "move_score",
	}
	for _, check := range c.Node.Checks.Disabled {
		if origin, ok := origins[check]; ok {
			b.fail("health.checks.disable", "disable: %s is not a check that nodes run; remove %s instead", check, origin)
		}
	}
	for i := range b.schema.Requirements {
		c.Requirements = append(c.Requirements, b.healthRequirement(tablePath("health.require", i), &b.schema.Requirements[i]))
	}
	for i := range c.Rules {
		b.checkHealthRule(tablePath("health.rule", i), &c.Rules[i])
	}
}

func (b *builder) checkHealthRule(path string, r *health.Rule) {
	switch {
	case b.hasFailed(path + ".check"), b.hasFailed(path + ".severity"), b.hasFailed(path + ".action"):
	case len(r.Codes) > 0 && !r.Check.HasCodes():
		b.fail(path+".codes", `codes: the rule needs a check that has codes; set one, such as check = "xid", or remove the key`)
	case r.Action == 0:
		b.fail(path, `the health rule has no action; add action = "record", "drain", "repair" or "fail"`)
	case r.Check == "" && r.Severity == 0 && r.Action != health.ActionRecord:
		b.fail(path, "the health rule would act on every finding, including harmless ones; add a check or a severity")
	}
}

// parseErrorCodes parses positive numbers, written as 109 or [13, 31].
func parseErrorCodes(v any) ([]uint32, error) {
	if len(asList(v)) == 0 {
		return nil, errors.New("want at least one code; omit the key to match all codes")
	}
	return parseCounts(asList(v))
}

// parseFaultScore parses a number of faults, written as 2 or 0.5, into thousandths.
func parseFaultScore(v any) (uint32, error) {
	score, ok := v.(float64)
	if whole, isWhole := v.(int64); isWhole {
		score = float64(whole)
		ok = true
	}
	isInRange := score == 0 || score >= 0.01 && score <= 1000
	if !ok || !isInRange {
		return 0, fmt.Errorf("want a fault score from 0.01 to 1000, or 0, got %s", describe(v))
	}
	return uint32(math.Round(score * 1000)), nil
}

func parseMountPoint(dir string) (string, error) {
	if !filepath.IsAbs(dir) {
		return "", fmt.Errorf("%q is not an absolute path", dir)
	}
	return filepath.Clean(dir), nil
}

func parseSystemdUnits(list string) ([]string, error) {
	names := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range names {
		if strings.HasPrefix(name, "-") || strings.ContainsAny(name, "*?[/") {
			return nil, fmt.Errorf("%q: want the name of a systemd unit, such as nvidia-dcgm", name)
		}
	}
	return names, nil
}

func parseRepairSteps(list string) ([]health.RepairStep, error) {
	var steps []health.RepairStep
	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		step, err := enum(health.StepReset, health.StepReboot, health.StepProgram)(name)
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(steps, step):
			return nil, fmt.Errorf("%s is listed twice; set attempts to retry a step", step)
		case step == health.StepReset && len(steps) > 0:
			return nil, errors.New("reset must come first, because the other steps take the whole node")
		}
		steps = append(steps, step)
	}
	return steps, nil
}
