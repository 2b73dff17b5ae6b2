package query

import (
	"math/big"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/ctld/handler/dumpfile"
)

// shares lists the fair-share tree (sshare(1)). Usage of finished jobs is included immediately,
// and that of running jobs up to the last calc_period.
func (t *tableBuilder) shares() {
	t.setColumns("cluster account user partition rawshares normshares rawusage normusage effectvusage fairshare levelfs grptresmins tresrunmins grptresraw depth parentname tresseconds tresrunseconds " +
		"guaranteedtres usedtres borrowedtres lenttres")
	balances := t.quotaBalances()
	names := trackedTRES(t.snap)
	left := t.remainingUsage()
	for _, s := range accounting.ComputeShares(t.registry, t.snap, t.snap, &t.snap.Cluster().Policy.Priority) {
		a := s.Assoc
		raw := formatShares(a)
		factor := ""
		level := formatRatio(s.LevelFS)
		normal := formatRatio(s.NormUsage)
		if s.Depth == 0 {
			raw = ""
			level = ""
			normal = ""
		}
		if a.User != "" {
			factor = formatFairShare(s)
		}
		if a.Shares == accounting.SharesOfParent || t.snap.Cluster().Policy.Priority.Classic {
			level = ""
		}
		running := left[a]
		if running == nil {
			running = &accounting.Usage{}
		}
		var guarantee quotaLists
		if a.User == "" {
			guarantee = formatBalances(balances[a.Account])
		}
		t.addRow(t.cluster, a.Account, a.User, a.Partition, raw, formatRatio(s.NormShares), strconv.FormatUint(s.Usage.Raw.Seconds(), 10), normal, formatRatio(s.EffectiveUsage),
			factor, level, dumpfile.FormatTRES(a.Limits.GrpTRESMins),
			formatUsage(names, running.Get, 60), formatUsage(names, s.Usage.Get, 60), strconv.Itoa(s.Depth), a.Parent,
			formatUsage(names, s.Usage.Get, 1), formatUsage(names, running.Get, 1),
			guarantee.guaranteed, guarantee.used, guarantee.borrowed, guarantee.lent)
	}
}

// formatFairShare formats the fair-share factor as Slurm does.
func formatFairShare(s *accounting.Share) string {
	if s.Rank > 0 {
		return formatRatio(big.NewRat(int64(s.Rank), int64(s.Users)))
	}
	return strconv.FormatFloat(float64(s.Factor)/float64(accounting.One), 'f', 6, 64)
}

// formatRatio formats a ratio with six decimals. nil means infinity.
func formatRatio(r *big.Rat) string {
	if r == nil {
		return "inf"
	}
	x, _ := r.Float64()
	return strconv.FormatFloat(x, 'f', 6, 64)
}

// formatUsage formats the usage of each named TRES, in whole units of the given number of seconds.
func formatUsage(names []string, get func(string) accounting.TRESSeconds, seconds uint64) string {
	out := make([]string, len(names))
	for i, name := range names {
		out[i] = name + "=" + strconv.FormatUint(get(name).Seconds()/seconds, 10)
	}
	return strings.Join(out, ",")
}

// remainingUsage returns the usage that running jobs will add if they run to their time limits,
// counted from the last usage update. It is summed for each association and its ancestors. Jobs
// without a limit are left out.
func (t *tableBuilder) remainingUsage() map[*accounting.Association]*accounting.Usage {
	left := map[*accounting.Association]*accounting.Usage{}
	for j := range t.snap.AllocatedJobs() {
		seconds := j.Times.LimitEnd.Unix() - max(t.snap.UsageAt(), j.Times.Start).Unix()
		if !j.State.IsActive() || j.Times.LimitEnd == 0 || seconds <= 0 {
			continue
		}
		use := accounting.AllocationUsage(j.Alloc, uint64(seconds))
		for a := t.registry.AssocForJob(j.Account, j.Owner.User, j.Alloc.Partition); a != nil; a = t.registry.ParentAssoc(a) {
			if left[a] == nil {
				left[a] = &accounting.Usage{}
			}
			left[a].Add(&use)
		}
	}
	return left
}
