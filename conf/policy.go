package conf

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/job"
	"muster/partition"
)

// buildPolicy completes [policy] and [priority].
func (b *builder) buildPolicy() {
	s := b.schema
	p := &b.file.Cluster.Policy
	p.DefMemory = b.memoryLimit("policy", "def_mem", s.DefMemPerCPU, s.DefMemPerNode)
	p.MaxMemory = b.memoryLimit("policy", "max_mem", s.MaxMemPerCPU, s.MaxMemPerNode)

	var mode string
	mode, p.Preempt.Within, p.Preempt.ByPriority = partition.SplitPreemptMode(s.PreemptMode)
	p.Preempt.Mode, _ = partition.ParsePreemptMode(b.oneOf("policy", "preempt_mode", mode, "OFF", "CANCEL", "REQUEUE", "SUSPEND"))
	if p.Preempt.Within && p.Preempt.Type == partition.PreemptByTier {
		b.fail("policy.preempt_mode", "preempt_mode: WITHIN applies only to QOS preemption; remove it when preempt = %q", p.Preempt.Type)
	}

	if p.Priority.Shortness > 0 && p.Order != partition.OrderBalanced {
		b.fail("priority.shortness", `shortness requires order = "balanced" in [policy]`)
	}
	if w := &p.Priority; w.TakeTurns && ranksUsersOtherwise(w) {
		b.fail("priority.take_turns", "take_turns orders users by fair share itself; remove either it, or fair_share, fair_share_rule and multifactor")
	}
	p.Priority.DampeningFactor = max(1, p.Priority.DampeningFactor)
	slices.SortFunc(p.Priority.TRES, func(a, b job.TRESWeight) int {
		return cmp.Or(tresRank(a.TRES)-tresRank(b.TRES), strings.Compare(a.TRES, b.TRES))
	})

	isPriced := map[string]bool{}
	for _, price := range b.file.Cluster.Pricing.Prices {
		if isPriced[price.TRES] {
			b.fail("policy.prices", "prices: %s is listed twice; keep one price", price.TRES)
		}
		isPriced[price.TRES] = true
	}
}

// parsePrice parses the hourly price of a TRES, such as "cpu=0.0125".
func parsePrice(text string) (partition.Price, error) {
	name, amount, _ := strings.Cut(text, "=")
	whole, part, _ := strings.Cut(amount, ".")
	n, err := strconv.ParseUint(whole+(part + "000000")[:6], 10, 40)
	validAmount := err == nil && whole != "" && len(part) <= 6
	if !validAmount || name == "" {
		return partition.Price{}, fmt.Errorf("%q: want a TRES and a price of at most six decimals, such as cpu=0.0125", text)
	}
	return partition.Price{TRES: strings.ToLower(name), Millionths: n}, nil
}

func parseDomain(name string) (string, error) {
	if strings.ContainsAny(name, " \t\n@") {
		return "", fmt.Errorf("%q: want a name such as example.org", name)
	}
	return name, nil
}

// parseTRESWeight parses the weight of a TRES in the priority, such as "gres/gpu=2.5".
func parseTRESWeight(text string) (job.TRESWeight, error) {
	name, weight, _ := strings.Cut(text, "=")
	n, ok := partition.ParseThousandths(weight)
	if !ok || name == "" {
		return job.TRESWeight{}, fmt.Errorf("%q: want a name and a weight of at most three decimals, such as gres/gpu=2.5", text)
	}
	name = strings.ToLower(name)
	family, kind, _ := strings.Cut(name, "/")
	isNamedTRES := kind != "" && (family == "gres" || family == "license")
	if !isNamedTRES && !slices.Contains([]string{"cpu", "mem", "node"}, name) {
		return job.TRESWeight{}, fmt.Errorf("%q: want cpu, mem, node, gres/NAME or license/NAME", text)
	}
	return job.TRESWeight{TRES: name, Weight: n}, nil
}

// tresRank returns the sort position of a TRES in Slurm's listings.
func tresRank(name string) int {
	if at := slices.Index([]string{"cpu", "mem", "node"}, name); at >= 0 {
		return at
	}
	return 3
}
