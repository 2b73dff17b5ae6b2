package migration

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/internal/retry"
	"muster/slurm/sacctfile"
)

// slurmdbd builds each response in memory, so the history is read in periods, in seconds, that aim
// at fewer than periodRecords jobs.
const (
	firstPeriod   = 3600
	maxPeriod     = 16 * 86400
	periodRecords = 20_000
	maxQueryIDs   = 2000
	maxFailures   = 8       // in a row
	historyStart  = 1 << 29 // in 1987; sacct takes times near 0 for unset ones
)

// endedStates are the states of records that have ended, with requeued attempts (RQ) and the earlier
// sizes of resized jobs (RS). With them, sacct selects by end time, and includes jobs that were never
// eligible.
const endedStates = "CD,F,CA,TO,NF,PR,BF,DL,OOM,RQ,RS,RV"

// exportHistory reads the history from the present backward.
func (e *exporter) exportHistory(ctx context.Context) error {
	first := e.firstEvent()
	period := int64(firstPeriod)
	for to := e.manifest.Time.Unix(); to > historyStart; {
		var from int64
		err := retryQuery(ctx, func() error {
			from = max(to-period, historyStart)
			err := e.query(ctx, from, to)
			if err != nil {
				period = max(period/4, 2)
			}
			return err
		})
		before := e.records
		if err == nil {
			err = e.savePeriod(ctx, from, to)
		}
		if err != nil {
			return err
		}
		records := e.records - before
		if records > 0 {
			first = min(first, from)
		}
		switch to = from; {
		case records > periodRecords:
			period = max(period/2, 60)
		case to < first-365*86400: // nothing for a year, and before any sign of the cluster
			period *= 2
		case records < periodRecords/2:
			period = min(period*2, maxPeriod)
		}
	}
	return nil
}

func retryQuery(ctx context.Context, query func() error) error {
	for failures := 1; ; failures++ {
		err := query()
		if err == nil || failures == maxFailures || !retry.Wait(ctx, time.Duration(failures)*time.Second) {
			return err
		}
	}
}

// savePeriod saves the jobs of the last query, which ended in (from, to]. slurmdbd omits the steps
// that ended before the period, so the jobs that began before it are read again by their IDs.
func (e *exporter) savePeriod(ctx context.Context, from, to int64) error {
	isBefore := func(seconds string) bool {
		n, err := strconv.ParseInt(seconds, 10, 64)
		return err == nil && n > 0 && n <= from // an error is None or Unknown
	}
	var earlier []string
	name := fmt.Sprintf("%s%011d", HistoryPrefix, from)
	err := e.save(name, func(t *sacctfile.Table, record string) bool {
		if !isBefore(t.Value(record, "start")) {
			return true
		}
		earlier = append(earlier, strings.Clone(t.Value(record, "jobidraw")))
		return false
	})
	if err != nil {
		return err
	}
	slices.Sort(earlier)
	for ids := range slices.Chunk(slices.Compact(earlier), maxQueryIDs) {
		if err := retryQuery(ctx, func() error { return e.query(ctx, historyStart, to, "--jobs="+strings.Join(ids, ",")) }); err != nil {
			return err
		}
		err := e.save(name+"-"+ids[0], func(t *sacctfile.Table, record string) bool {
			_, wanted := slices.BinarySearch(ids, t.Value(record, "jobidraw")) // an ID also selects its array
			return wanted && isBefore(t.Value(record, "start")) && !isBefore(t.Value(record, "end"))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// save adds the jobs of the last query that keep accepts to the archive, as an entry.
func (e *exporter) save(name string, keep func(t *sacctfile.Table, record string) bool) error {
	var entry io.Writer
	return e.eachResult(func(r *sacctfile.Reader, records []string) (err error) {
		if !keep(r.Table, records[0]) {
			return nil
		}
		if entry == nil {
			if entry, err = e.archive.create(name); err != nil {
				return err
			}
			records = slices.Insert(records, 0, r.Header)
		}
		e.records++
		_, err = io.WriteString(entry, strings.Join(records, ""))
		return err
	})
}

// eachResult calls visit for each job of the last query.
func (e *exporter) eachResult(visit func(r *sacctfile.Reader, records []string) error) error {
	info, err := e.scratch.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	return readJobs(io.NewSectionReader(e.scratch, 0, info.Size()), visit)
}

// query writes the jobs that ended in (from, to] to e.scratch.
//
// The delimiter is random, so no text in the database contains it. A user can see it in the list of
// processes, however, and race to put it in a comment. The records are therefore also counted by a
// query that prints no text.
func (e *exporter) query(ctx context.Context, from, to int64, args ...string) error {
	if _, err := e.scratch.Seek(0, io.SeekStart); err != nil {
		return err
	}
	if err := e.scratch.Truncate(0); err != nil {
		return err
	}
	format := func(t int64) string { return time.Unix(t, 0).UTC().Format("2006-01-02T15:04:05") }
	args = append(args, "--allusers", "--duplicates", "--clusters="+e.manifest.Cluster, "--state="+endedStates,
		"--starttime="+format(from+1), "--endtime="+format(to))
	ids, err := e.slurm.output(ctx, "sacct", append(args, "--noheader", "--parsable2", "--format=JobIDRaw")...)
	if err != nil || ids == "" {
		return err
	}
	delimiter := "\x1f" + strings.Map(func(r rune) rune { return '!' + r%16 }, rand.Text()[:16]) + "\x1e" // without letters
	if err := e.slurm.run(ctx, e.scratch, "sacct", append(args, "--parsable", "--delimiter="+delimiter, "--format=ALL")...); err != nil {
		return err
	}
	count := 0
	err = e.eachResult(func(_ *sacctfile.Reader, records []string) error {
		count += len(records)
		return nil
	})
	if err != nil {
		return fmt.Errorf("output of sacct: %w", err)
	}
	if want := strings.Count(ids, "\n"); count != want {
		return fmt.Errorf("sacct printed %d and then %d records for the period that ends at %s UTC", want, count, format(to))
	}
	return nil
}
