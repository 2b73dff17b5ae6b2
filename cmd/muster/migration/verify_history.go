package migration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/sacctfile"
)

// lookupBatch is the number of records that one query looks up.
const lookupBatch = 2000

// recordKey identifies a record of the history, as in Slurm's database.
type recordKey struct{ id, submit string }

// historyTotals holds the number of records and the allocated TRES-seconds, by account and TRES.
type historyTotals map[string]map[string]uint64

const recordCount = "job records"

func (t historyTotals) add(account, name string, n uint64) {
	if t[account] == nil {
		t[account] = map[string]uint64{}
	}
	t[account][name] += n
}

// addSlurm adds a record from sacct's own figures, without the conversion of the import.
func (t historyTotals) addSlurm(table *sacctfile.Table, record string) error {
	account := table.Value(record, "account")
	t.add(account, recordCount, 1)
	start, startErr := strconv.ParseUint(table.Value(record, "start"), 10, 64)
	end, endErr := strconv.ParseUint(table.Value(record, "end"), 10, 64)
	if startErr != nil || endErr != nil || start == 0 || end <= start || table.Value(record, "nodelist") == "None assigned" {
		return nil // it did not run
	}
	for item := range strings.SplitSeq(table.Value(record, "alloctres"), ",") {
		name, text, _ := strings.Cut(item, "=")
		family, _, _ := strings.Cut(name, "/")
		if !slices.Contains([]string{"billing", "cpu", "gres", "license", "mem", "node"}, family) {
			continue
		}
		n, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			if n, err = slurm.ParseSize(text, slurm.Mega); err != nil {
				return fmt.Errorf("job %s: %w", table.Value(record, "jobidraw"), err)
			}
		}
		t.add(account, strings.ToLower(name), n*(end-start))
	}
	return nil
}

func (t historyTotals) addMuster(r *api.JobRecord) {
	t.add(r.Account, recordCount, 1)
	if r.Alloc == nil {
		return
	}
	from, to := r.Period.Held()
	for _, held := range accounting.TRESOf(&r.Period.Allocated) {
		t.add(r.Account, strings.ToLower(held.Name), held.Count*uint64(to-from))
	}
}

// compareHistory looks up each record of the archive, so that Muster's own jobs do not count.
func (v *verifier) compareHistory() error {
	want, got := historyTotals{}, historyTotals{}
	pending := map[recordKey]bool{}
	query := &api.AcctQuery{Duplicates: true, Filter: api.JobQuery{Fields: api.JobAllocated}}
	var missing []string
	var collisions []job.ID
	lookUp := func() error {
		var list api.JobList
		if len(query.Filter.Jobs) > 0 {
			if err := api.MethodAccounting.Invoke(v.client, query, &list); err != nil {
				return err
			}
		}
		found := map[recordKey]bool{}
		isLocal := map[job.ID]bool{}
		for i := range list.Jobs {
			isLocal[list.Jobs[i].ID] = isLocal[list.Jobs[i].ID] || !list.Jobs[i].Imported
		}
		for i := range list.Jobs {
			r := &list.Jobs[i]
			if k := (recordKey{fmt.Sprint(r.ID), fmt.Sprint(r.Times.Submit.Unix())}); r.Imported && pending[k] {
				if isLocal[r.ID] {
					collisions = append(collisions, r.ID)
				}
				found[k] = true
				got.addMuster(r)
			}
		}
		for k := range pending {
			if !found[k] && len(missing) < maxListedJobs {
				missing = append(missing, k.id)
			}
		}
		clear(pending)
		query.Filter.Jobs = nil
		return nil
	}
	records := 0
	err := v.eachJob("comparing", func(t *sacctfile.Reader, lines []string) error {
		records++
		id := strings.Clone(t.Value(lines[0], "jobidraw"))
		pending[recordKey{id, strings.Clone(t.Value(lines[0], "submit"))}] = true
		refs, err := slurm.ParseJobRefs(id)
		if err != nil {
			return err
		}
		query.Filter.Jobs = append(query.Filter.Jobs, refs...)
		if err := want.addSlurm(t.Table, lines[0]); err != nil || len(pending) < lookupBatch {
			return err
		}
		return lookUp()
	})
	if err == nil {
		err = lookUp()
	}
	if err != nil {
		return err
	}
	if len(collisions) > 0 {
		v.Notes = append(v.Notes, describeCollisions(collisions))
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		v.differ("job records are missing in Muster, among them those of %s", strings.Join(slices.Compact(missing), ", "))
	}
	for _, account := range allKeys(want, got) {
		for _, name := range allKeys(want[account], got[account]) {
			// Slurm records a GRES without its type only if AccountingStorageTRES names it so.
			if slurm, muster := want[account][name], got[account][name]; slurm != muster && !(strings.HasPrefix(name, "gres/") && slurm == 0) {
				v.differ("account %s: the history has %d (%s) in Slurm and %d in Muster", account, slurm, name, muster)
			}
		}
	}
	v.Compared = append(v.Compared, fmt.Sprintf("%d job records and their TRES-seconds in %d accounts", records, len(want)))
	return nil
}
