package migration

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm/sacctfile"
)

// Sizes of the batches of an import. A batch exceeds maxBatchBytes only if it has a single job.
const (
	maxBatchBytes = 128 << 10
	maxBatchUsage = 4096
	maxListedJobs = 20 // of those that cannot be imported
)

// maxJobID is the upper bound of Slurm's MaxJobId. A federation uses the higher bits.
const maxJobID = 1<<26 - 1

const importIncomplete = "the import is incomplete and can be run again; nothing will be imported or charged twice"

// importer loads an archive into the cluster. Each step can be repeated.
type importer struct {
	*archive
	client  *api.Client
	path    string
	clean   bool // delete what the archive lacks
	force   bool // accept an archive that is older than the last one
	out     io.Writer
	omitted []string
}

func (i *importer) run() error {
	usage, err := i.ownUsage()
	if err != nil {
		return err
	}
	events, ongoing, err := sacctfile.ParseEvents(i.tables["events"], job.NewTime(i.Time))
	if err != nil {
		return err
	}
	begin := &api.ImportRequest{ExportedAt: job.NewTime(i.Time), Force: i.force}
	if err := api.MethodImport.Invoke(i.client, begin, &api.ImportReply{}); err != nil {
		return err
	}
	i.omitted = i.Omitted
	for _, e := range ongoing {
		i.omit("node %s is still %s in Slurm: %q", e.Name, e.Kind, e.Reason)
	}
	for _, step := range []func() error{
		i.importAccounts, func() error { return i.importUsage(usage) }, i.importReservations, i.importJobs, func() error { return i.importEvents(events) },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("%w; %s", err, importIncomplete)
		}
	}
	printList(i.out, "Not carried over", i.omitted)
	return nil
}

func (i *importer) omit(format string, args ...any) {
	i.omitted = append(i.omitted, fmt.Sprintf(format, args...))
}

func (i *importer) importAccounts() error {
	if i.tables["associations"] == nil {
		return nil
	}
	var list api.AccountingList
	if err := api.MethodAccountingList.Invoke(i.client, &api.AccountingListQuery{}, &list); err != nil {
		return err
	}
	text, omitted := i.dump("associations")
	req := &api.AccountingChange{Verb: "load", Entity: "tree", Names: []string{api.LoadReplace, "cluster=" + list.Cluster}, Text: text, Commit: true}
	if i.clean {
		req.Names = append(req.Names, api.LoadCleanAll)
	}
	var reply api.AccountingChangeReply
	if err := api.MethodAccountingChange.Invoke(i.client, req, &reply); err != nil {
		return fmt.Errorf("load the accounts: %w", err)
	}
	i.omitted = slices.Concat(i.omitted, omitted, strings.FieldsFunc(reply.Warning, func(r rune) bool { return r == '\n' }))
	fmt.Fprintf(i.out, "%d associations, %d users and %d QOS loaded\n", len(i.tables["associations"]), len(i.tables["users"]), len(i.tables["qos"]))
	return nil
}

// importUsage replaces the usage that earlier imports brought.
func (i *importer) importUsage(usage usageTable) error {
	if i.tables["usage"] == nil {
		return nil
	}
	var list api.AccountingList
	if err := api.MethodAccountingList.Invoke(i.client, &api.AccountingListQuery{Kinds: api.ListImportedUsage}, &list); err != nil {
		return err
	}
	maps.DeleteFunc(usage, func(_ usageKey, u *accounting.Usage) bool { return u.IsZero() })
	for k := range list.ImportedUsage {
		usage.get(keyOf(&list.ImportedUsage[k])) // as zero, if Slurm no longer has it
	}
	var records []accounting.Usage
	for _, u := range slices.SortedFunc(maps.Values(usage), (*accounting.Usage).Compare) {
		records = append(records, *u)
	}
	for part := range slices.Chunk(records, maxBatchUsage) {
		req := &api.ImportRequest{Name: filepath.Base(i.path), Usage: part, UsageAt: job.NewTime(i.Time)}
		if err := api.MethodImport.Invoke(i.client, req, &api.ImportReply{}); err != nil {
			return fmt.Errorf("import the usage: %w", err)
		}
	}
	return nil
}

// importReservations creates the reservations, and replaces those that differ. All deletions come
// first, because a new reservation may take the nodes of an old one.
func (i *importer) importReservations() error {
	update := func(req *api.UpdateRequest) (done bool, err error) {
		err = api.MethodUpdateReservation.Invoke(i.client, req, &api.ChangeReply{})
		if refused, ok := errors.AsType[*api.Error](err); ok && refused.Kind != api.ErrUnavailable {
			i.omit("reservation %s: %s", req.Pairs[0].Value, strings.Join(strings.Fields(err.Error()), " "))
			return false, nil
		}
		return err == nil, err
	}
	remove := func(name string) (bool, error) {
		return update(&api.UpdateRequest{Action: "delete", Pairs: []api.Pair{{Name: "ReservationName", Value: name}}})
	}
	var plans []*reservationPlan
	others, err := i.eachReservation(i.client, func(p *reservationPlan, have *api.ReservationRecord, now time.Time) (err error) {
		isMissing := have == nil
		if !isMissing && len(p.differences(have, now)) > 0 {
			isMissing, err = remove(p.name)
		}
		if isMissing {
			plans = append(plans, p)
		}
		return err
	})
	if err != nil {
		return err
	}
	if i.clean {
		for _, name := range others {
			if _, err := remove(name); err != nil {
				return err
			}
		}
	}
	created := 0
	for _, p := range plans {
		if done, err := update(p.request(time.Now())); err != nil {
			return err
		} else if done {
			created++
		}
	}
	if len(i.tables["reservations"]) > 0 {
		fmt.Fprintf(i.out, "%d reservations created\n", created)
	}
	return nil
}

// eachJob calls visit with the records of each job and its steps, and shows the progress of that task.
func (a *archive) eachJob(task string, visit func(r *sacctfile.Reader, records []string) error) error {
	files := a.entries(HistoryPrefix)
	var total int64
	for _, f := range files {
		total += int64(f.UncompressedSize64)
	}
	meter := cmdline.NewMeter(a.progress, task, total)
	defer meter.Clear()
	for _, f := range files {
		if err := readEntry(f, func(in io.Reader) error { return readJobs(io.TeeReader(in, meter), visit) }); err != nil {
			return err
		}
	}
	return nil
}

// readJobs is like archive.eachJob for the output of one sacct.
func readJobs(in io.Reader, visit func(r *sacctfile.Reader, records []string) error) error {
	r, err := sacctfile.NewReader(in)
	for err == nil {
		var records []string
		switch records, err = r.Next(); {
		case errors.Is(err, io.EOF):
			return nil
		case err == nil:
			err = visit(r, records)
		}
	}
	return err
}

// importJobs sends the history. The jobs are charged only if the archive has no usage figures.
func (i *importer) importJobs() error {
	pool, err := newImportPool()
	if err != nil {
		return err
	}
	charge := i.tables["usage"] == nil
	batch := &api.ImportRequest{Name: filepath.Base(i.path), Charge: charge}
	batchBytes, problems := 0, 0
	report := func(id string, problem any) {
		if problems++; problems <= maxListedJobs {
			i.omit("job %s: %v", id, problem)
		}
	}
	var sizer wire.Sizer
	err = i.eachJob("importing", func(t *sacctfile.Reader, records []string) error {
		j, err := t.ParseJob(records)
		if err == nil && max(j.ID, j.Array.JobID) > maxJobID {
			err = errors.New("its ID is that of a federation")
		}
		if err != nil {
			report(t.Value(records[0], "jobidraw"), err)
			return nil
		}
		size := sizer.Size(j)
		if size > api.MaxImportBytes-maxBatchBytes {
			report(fmt.Sprint(j.ID), "the record is too large; its steps and submit line are left out")
			j.Attempt.Steps = nil
			j.Request.SubmitLine = ""
			size = sizer.Size(j)
		}
		if len(batch.Jobs) == api.MaxImportJobs || len(batch.Jobs) > 0 && batchBytes+size > maxBatchBytes {
			if err := pool.send(batch); err != nil {
				return err
			}
			batch = &api.ImportRequest{Jobs: make([]job.Job, 0, api.MaxImportJobs), Charge: charge}
			batchBytes = 0
		}
		batch.Jobs = append(batch.Jobs, *j)
		batchBytes += size
		return nil
	})
	if err == nil && len(batch.Jobs) > 0 {
		err = pool.send(batch)
	}
	sum, failed := pool.close()
	if problems > maxListedJobs {
		i.omit("%d more jobs with such problems", problems-maxListedJobs)
	}
	i.printCounts("job", &sum)
	if len(sum.Collisions) > 0 {
		fmt.Fprintln(i.out, "Warning:", describeCollisions(sum.Collisions))
	}
	if failed != nil {
		return failed
	}
	return err
}

// describeCollisions explains that both systems have issued ids, which may have repetitions.
func describeCollisions(ids []job.ID) string {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	return fmt.Sprintf("%d job IDs were issued by both Slurm and Muster, among them %v. Both jobs keep their records and usage, "+
		"but the ID now means Muster's job; sacct --duplicates -j ID shows both. "+
		"To avoid more, set first_job_id in [limits] above any ID that Slurm will reach.", len(ids), ids[:min(len(ids), maxListedJobs)])
}

func (i *importer) importEvents(events []api.UsageEvent) error {
	var sum api.ImportReply
	for part := range slices.Chunk(events, api.MaxImportJobs) {
		var reply api.ImportReply
		if err := api.MethodImport.Invoke(i.client, &api.ImportRequest{Events: part}, &reply); err != nil {
			return fmt.Errorf("import node events: %w", err)
		}
		sum.Imported += reply.Imported
		sum.Duplicates += reply.Duplicates
		sum.Expired += reply.Expired
	}
	i.printCounts("event", &sum)
	return nil
}

func (i *importer) printCounts(noun string, sum *api.ImportReply) {
	fmt.Fprintf(i.out, "%s imported, %d already present\n", english.Count(sum.Imported, noun), sum.Duplicates)
	if sum.Expired > 0 {
		i.omit("%s older than the retention period in cluster.toml", english.Count(sum.Expired, noun))
	}
}
