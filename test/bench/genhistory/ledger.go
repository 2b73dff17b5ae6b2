package main

import (
	"bytes"
	"strings"
	"time"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/slurm/sacctfile"
)

// writeLedger appends the jobs to the ledger in dir, as an import would. It continues after
// the last record, so an interrupted run can be resumed.
func (h *history) writeLedger(dir string) error {
	l, err := ledger.Open(dir)
	if err != nil {
		return err
	}
	defer l.Close()
	table, err := sacctfile.ParseHeader(columns, time.UTC)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	for n := int(l.Last()) + 1; n <= h.lastJob(); {
		var list []ledger.NumberedRecord
		for ; n <= h.lastJob() && len(list) < 20_000; n++ {
			text.Reset()
			h.printJob(&text, n)
			j, err := table.ParseJob(strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n"))
			if err != nil {
				return err
			}
			j.SLUID = uint64(n)
			j.Imported = true
			j.Seal()
			list = append(list, ledger.NumberedRecord{Number: uint64(n), Record: accounting.Record{Job: j}})
		}
		if err := l.Append(uint64(n-1), list); err != nil {
			return err
		}
	}
	return nil
}
