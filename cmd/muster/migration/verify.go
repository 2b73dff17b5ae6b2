package migration

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/handler/accounts"
	"muster/slurm/dumpfile"
)

// verifier compares the cluster with the figures in an archive.
type verifier struct {
	*archive
	v1.MigrationVerification
	client *api.Client
	muster api.AccountingList
}

func (v *verifier) run() error {
	for _, step := range []func() error{v.compareAccounting, v.compareReservations, v.compareHistory} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (v *verifier) differ(format string, args ...any) {
	v.Differences = append(v.Differences, fmt.Sprintf(format, args...))
}

func (v *verifier) compareAccounting() error {
	if v.tables["limits"] == nil {
		v.Notes = append(v.Notes, "the archive has no accounts")
		return nil
	}
	kinds := api.ListAccounts | api.ListUsers | api.ListAssociations | api.ListQOS | api.ListResources | api.ListImportedUsage | api.ListWeights
	if err := api.MethodAccountingList.Invoke(v.client, &api.AccountingListQuery{Kinds: kinds}, &v.muster); err != nil {
		return err
	}
	text, _ := v.dump("limits") // the import lists what is changed
	slurm, unsupported, err := accounts.ReadDump(text)
	if err != nil {
		return err
	}
	v.Differences = append(v.Differences, unsupported...)
	v.compareObjects(describeSlurm(slurm), describeMuster(&v.muster))
	v.Compared = append(v.Compared, fmt.Sprintf("settings and limits of %d associations, %d users, %d QOS and %d resources",
		len(slurm.Assocs), len(slurm.Users), len(slurm.QOS), len(slurm.Resources)))
	switch {
	case v.tables["usage"] == nil:
		v.Notes = append(v.Notes, "Slurm kept no usage for fair share")
	case v.muster.UsageReset.Unix() >= v.Time.Unix():
		v.Notes = append(v.Notes, "usage was not compared, because a new usage period began after the export")
	default:
		return v.compareUsage(slurm)
	}
	return nil
}

// objects holds the fields of accounts, users, associations, QOS and resources by their names.
type objects map[string]Row

func (o objects) addOptions(name string, options []dumpfile.Option) {
	o[name] = Row{}
	for _, option := range options {
		if !slices.Contains([]string{"BudgetHours", "BudgetPeriod", "Groups", "GuaranteedTRES"}, option.Name) { // which Slurm lacks
			o[name][option.Name] = option.Value
		}
	}
}

func (o objects) addAccount(a *accounting.Account, parent string, coordinators []string) {
	maps.Copy(o["account "+a.Name], Row{
		"Description": a.Description, "Organization": a.Organization, "Parent": parent,
		"UsersAreCoords": fmt.Sprint(a.UsersAreCoords), "Coordinators": strings.Join(coordinators, ","),
	})
}

func (o objects) addUser(u *accounting.User) {
	o["user "+u.Name] = Row{"DefaultAccount": u.DefaultAccount, "AdminLevel": u.Admin.String(), "DefaultWCKey": u.DefaultWCKey, "WCKeys": strings.Join(u.WCKeys, ",")}
}

func (o objects) addResource(r *accounting.Resource) {
	o["resource "+r.LicenseName()] = Row{"Description": r.Description, "ServerType": r.ServerType, "Count": fmt.Sprint(r.Count), "Total": fmt.Sprint(r.Total())}
}

// describeSlurm describes a registry whose associations already have their inherited values.
func describeSlurm(registry *accounting.Registry) objects {
	o := objects{}
	for _, a := range registry.Assocs {
		sorted := *a
		sorted.QOS = slices.Sorted(slices.Values(a.QOS))
		o.addOptions(a.String(), dumpfile.AssociationOptions(&sorted))
	}
	for _, a := range registry.Accounts {
		own := registry.Assoc(a.Name, "", "")
		var coordinators []string
		for above := own; above != nil; above = registry.ParentAssoc(above) {
			coordinators = append(coordinators, registry.Coordinators(registry.Account(above.Account))...)
		}
		slices.Sort(coordinators)
		o.addAccount(a, own.Parent, slices.Compact(coordinators))
	}
	for _, u := range registry.Users {
		o.addUser(u)
	}
	for _, q := range registry.QOS {
		o.addOptions("QOS "+q.Name, dumpfile.QOSOptions(q))
	}
	for _, r := range registry.Resources {
		o.addResource(r)
	}
	return o
}

func describeMuster(list *api.AccountingList) objects {
	o := objects{}
	parents := map[string]string{}
	for i := range list.Associations {
		a := &list.Associations[i].Association
		o.addOptions(a.String(), dumpfile.AssociationOptions(a))
		if a.User == "" {
			parents[a.Account] = a.Parent
		}
	}
	for i := range list.Accounts {
		a := &list.Accounts[i].Account
		o.addAccount(a, parents[a.Name], a.Coordinators)
	}
	for i := range list.Users {
		o.addUser(&list.Users[i].User)
	}
	for i := range list.QOS {
		o.addOptions("QOS "+list.QOS[i].Name, dumpfile.QOSOptions(&list.QOS[i].QOS))
	}
	for i := range list.Resources {
		o.addResource(&list.Resources[i])
	}
	return o
}

// allKeys returns the sorted keys of two maps.
func allKeys[M ~map[string]V, V any](a, b M) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func (v *verifier) compareObjects(slurm, muster objects) {
	for _, name := range allKeys(slurm, muster) {
		switch want, got := slurm[name], muster[name]; {
		case got == nil:
			v.differ("%s: only in Slurm", name)
		case want == nil:
			v.differ("%s: only in Muster; import with --clean to delete it", name)
		default:
			for _, field := range allKeys(want, got) {
				if want[field] != got[field] {
					v.differ("%s: %s is %q in Slurm and %q in Muster", name, field, want[field], got[field])
				}
			}
		}
	}
}

func (v *verifier) compareReservations() error {
	compared := 0
	others, err := v.eachReservation(v.client, func(p *reservationPlan, have *api.ReservationRecord, now time.Time) error {
		compared++
		if have == nil {
			v.differ("reservation %s: only in Slurm", p.name)
		} else if fields := p.differences(have, now); len(fields) > 0 {
			v.differ("reservation %s: differs in %s", p.name, strings.Join(fields, ", "))
		}
		return nil
	})
	for _, name := range others {
		v.Notes = append(v.Notes, "reservation "+name+" is only in Muster")
	}
	v.Compared = append(v.Compared, fmt.Sprintf("%d reservations", compared))
	return err
}

// compareUsage compares Slurm's usage, decayed since the export, with the part of Muster's that did
// not come from its own jobs.
func (v *verifier) compareUsage(slurm *accounting.Registry) error {
	want, err := v.totalUsage()
	if err != nil {
		return err
	}
	imported := usageTable{}
	for i := range v.muster.ImportedUsage {
		imported[keyOf(&v.muster.ImportedUsage[i])] = &v.muster.ImportedUsage[i]
	}
	decay := 1.0
	if halfLife := v.muster.Weights.HalfLife; halfLife > 0 {
		decay = math.Exp2(-float64(max(0, v.muster.UsageAt.Unix()-v.Time.Unix())) / float64(halfLife))
	}
	policy := v.muster.Weights
	shares := map[usageKey]*accounting.Share{}
	for _, s := range accounting.ComputeShares(slurm, imported, &policy) {
		k := usageKey{account: s.Assoc.Account, user: s.Assoc.User, partition: s.Assoc.Partition}
		shares[k] = s
		v.compareRecord(k, want.get(k), &s.Usage, decay)
	}
	for _, q := range slurm.QOS {
		k := usageKey{qos: q.Name}
		if q.Flags.Has(accounting.NoDecay) {
			v.compareRecord(k, want.get(k), imported.get(k), 1)
		} else {
			v.compareRecord(k, want.get(k), imported.get(k), decay)
		}
	}
	v.Compared = append(v.Compared, fmt.Sprintf("decayed usage of %d associations and %d QOS, by TRES", len(shares), len(slurm.QOS)))
	v.compareFairShare(want, shares)
	return nil
}

// compareRecord allows for Slurm's rounding of usage to hundredths, or to minutes for a TRES.
func (v *verifier) compareRecord(k usageKey, slurm, muster *accounting.Usage, decay float64) {
	compare := func(name string, slurm, muster accounting.TRESSeconds, slack float64) {
		want, got := toFloat(slurm)*decay, toFloat(muster)
		if math.Abs(want-got) > slack+want/1000 {
			v.differ("%s: %s is %.0f in Slurm and %.0f in Muster", k, name, want, got)
		}
	}
	compare("RawUsage", slurm.Raw, muster.Raw, 1)
	compare("wall time in seconds", slurm.Wall, muster.Wall, 60)
	both := slurm.Clone()
	both.Add(muster)
	for _, t := range both.TRES {
		compare("usage of "+t.Name+" in seconds", slurm.Get(t.Name), muster.Get(t.Name), 60)
	}
}

// minRankedUsage is the usage below which Slurm's rounding can change the order of users.
const minRankedUsage = 10

// compareFairShare compares sshare's factors with those that the imported usage gives in Muster.
// slurmctld computes them only once in each PriorityCalcPeriod, so they may predate its own usage.
func (v *verifier) compareFairShare(usage usageTable, shares map[usageKey]*accounting.Share) {
	associations := indexBy(v.tables["associations"], "id")
	all := toFloat(usage.get(usageKey{account: accounting.RootAccount}).Raw)
	users := 0
	for _, a := range associations {
		if associationKey(a).user != "" {
			users++
		}
	}
	var differences []string
	compared := 0
	for _, r := range v.tables["shares"] {
		k := associationKey(associations[r["id"]])
		s, own := shares[k], toFloat(usage.get(k).Raw)
		if s == nil || k.user == "" {
			continue
		}
		// Slurm prints nothing for a figure that it has not computed.
		normUsage, usageErr := strconv.ParseFloat(r["normusage"], 64)
		normShares, sharesErr := strconv.ParseFloat(r["normshares"], 64)
		factor, factorErr := strconv.ParseFloat(r["fairshare"], 64)
		ownShares, _ := s.NormShares.Float64()
		isStale := usageErr != nil || sharesErr != nil || factorErr != nil || all > 0 && math.Abs(normUsage-own/all) > 1e-4+0.01/all
		if isFairTree := r["levelfs"] != ""; isFairTree && !isRankAmong(factor, users) {
			isStale = true // users have been added or removed
		}
		if s.Assoc.Shares != accounting.SharesOfParent && (isStale || normShares == 0 && ownShares > 1e-6) {
			v.Notes = append(v.Notes, "fair-share factors were not compared: Slurm had not recomputed them since the last change; export again after PriorityCalcPeriod")
			return
		}
		if own < minRankedUsage || factorErr != nil {
			continue
		}
		compared++
		if got := float64(s.Factor.Millionths()) / 1e6; math.Abs(got-factor) > 1e-3 {
			differences = append(differences, fmt.Sprintf("%s: FairShare is %f in Slurm and %f in Muster", k, factor, got))
		}
	}
	v.Differences = append(v.Differences, differences...)
	v.Compared = append(v.Compared, fmt.Sprintf("fair-share factors of %d users with usage", compared))
}

// isRankAmong reports whether a factor, which has six decimal places, can come from Fair Tree with the given number of
// user associations. That is the user's rank divided by their number (https://slurm.schedmd.com/fair_tree.html).
func isRankAmong(factor float64, users int) bool {
	rank := factor * float64(users)
	return math.Abs(rank-math.Round(rank)) <= 1e-6*float64(users)
}
