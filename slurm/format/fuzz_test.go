package format

import (
	"testing"

	"muster/job"
	"muster/slurm"
)

// FuzzFormats checks that no format causes a panic or a line longer than its widths allow.
func FuzzFormats(f *testing.F) {
	for _, s := range []string{"%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R", "%all", "%", "%%", "%.i", "%99999999999i|", "JobID:.20x,Name:,State", "a:99999999999", "jobid%-30,state%5", "ALL", "%5P*"} {
		f.Add(s)
	}
	times, err := slurm.NewTimeFormat("", testNow)
	if err != nil {
		f.Fatal(err)
	}
	x := &Context{Now: job.NewTime(testNow), Times: times}
	r := heldJob()
	f.Fuzz(func(t *testing.T, s string) {
		if len(s) > 1000 {
			return
		}
		limit := len(s)*(maxWidth+4096) + 4096
		for _, table := range []Table[NodeGroup]{ParseLetterFormat(s, NodeFields()), ParseNameFormat(s, NodeFields())} {
			if got := len(table.AppendHeader(nil)); got > limit {
				t.Errorf("%q: header has %d bytes", s, got)
			}
		}
		jobs := ParseNameFormat(s, JobFields())
		for i := range jobs.Columns {
			if c := &jobs.Columns[i]; c.Width < 0 || c.Width > maxWidth || c.Field == nil && c.Width > maxWidth {
				t.Errorf("%q: column %+v", s, c)
			}
		}
		columns, err := ParseAcctColumns(s)
		if err != nil {
			return
		}
		table := AcctTable{Columns: columns, Delimiter: "|"}
		if got := len(table.AppendHeader(nil)); got > 2*limit*len(AcctFields()) {
			t.Errorf("%q: header has %d bytes", s, got)
		}
		for _, c := range columns {
			c.Text(nil, x, &AcctRow{Job: withPeriod(*r, testContext(t).Now)})
		}
	})
}
