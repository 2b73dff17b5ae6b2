package year

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/identity"
	"muster/api/report"
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
	"muster/test/framework/handlertest"
)

const config = `
name = "test"
time_zone = "Europe/Berlin"
[[controller]]
name = "c1"
[[node]]
names = "n[1-4]"
cpus = 16
memory = "64G"
gres = ["gpu:4"]
[[partition]]
name = "main"
nodes = "n[1-4]"
default = true
tres_billing_weights = [] # the checks count CPUs
[policy]
prices = ["cpu=0.02", "gres/gpu=1.5"]
[priority]
half_life = "0s"
usage_reset = "MONTHLY"
[limits]
keep_jobs = 3
keep_events = 3
`

const (
	root, alice, bob = 0, 1000, 1001

	year      = 2028
	days      = 366
	day       = 24 * time.Hour
	timeLimit = 5 * day
)

// workloads describes the jobs by name. cpus and gpus are per node.
var workloads = map[string]struct {
	uid               uint32
	nodes, cpus, gpus int64
	duration          time.Duration
}{
	"training": {alice, 2, 8, 4, 300 * day},
	"nightly":  {alice, 1, 1, 0, 7 * time.Minute},
	"monthly":  {alice, 1, 2, 0, 3 * time.Hour},
	"service":  {bob, 1, 2, 1, 2 * timeLimit}, // the controller must end it
	"batch":    {bob, 1, 3, 1, 13*time.Hour + 17*time.Second},
}

// site is the cluster with its users and its administrator.
type site struct {
	*controller
	nodes *nodes
	zone  *time.Location
}

func TestYear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		zone, err := time.LoadLocation("Europe/Berlin")
		must(t, err)
		s := &site{zone: zone}
		time.Sleep(time.Until(s.date(time.January, 0, 12)))
		s.controller = newController(t)
		s.nodes = &nodes{c: s.controller, running: map[job.ID]*run{}}
		s.startWorkloads()

		var months []figures
		var sizes []int
		certificate := s.renewCertificate(nil)
		for d := 1; len(months) < 12; d++ {
			noon := s.date(time.January, d, 12)
			s.nodes.runUntil(noon.Add(time.Minute))
			if noon.Day() == 2 && d > 2 {
				month := time.Month(len(months) + 1)
				months = append(months, s.checkReports("last-month", s.date(month, 1, 0), s.date(month+1, 1, 0)))
				sizes = append(sizes, s.stateSize())
				s.checkUsageReset(s.date(month+1, 1, 0), noon)
				certificate = s.renewCertificate(certificate)
			}
			for range batchJobsPerDay {
				s.call(bob, api.MethodSubmit, s.newRequest("batch"), new(api.SubmitReply))
			}
			s.disturb(noon)
		}
		s.checkYear(months)
		s.checkLevel(sizes)
		s.checkCron()
		s.checkTraining()
		s.checkService()
		s.checkPurges()
	})
}

const batchJobsPerDay = 4

func (s *site) date(month time.Month, day, hour int) time.Time {
	return time.Date(year, month, day, hour, 0, 0, 0, s.zone)
}

// disturb causes the day's disturbance, if it has one.
func (s *site) disturb(noon time.Time) {
	switch noon.Format("Jan 2") {
	case "May 31": // the month and the batch jobs end during an outage
		s.nodes.runUntil(noon.Add(10 * time.Hour))
		s.restart(4*time.Hour, 0)
	case "Aug 17":
		s.nodes.runUntil(noon.Add(time.Hour + time.Minute))
		s.nodes.stepClock(2 * time.Hour)
	}
}

func (s *site) newRequest(name string) *api.SubmitRequest {
	w := workloads[name]
	req := handlertest.MinimalSubmit()
	req.Script = fmt.Append(req.Script, "# ", s.Now()) // so that a leak of blobs shows
	req.Environment = fmt.Append(nil, "NOW=", s.Now())
	r := &req.Jobs[0].Request
	r.Name = name
	r.Size = job.Size{MinNodes: uint32(w.nodes), MaxNodes: uint32(w.nodes), CPUsPerTask: uint16(w.cpus)}
	r.Memory = job.Memory{Per: job.MemoryPerNode, MB: 1024}
	r.Timing.Limit = job.Minutes(timeLimit / time.Minute)
	if w.gpus > 0 {
		var err error
		r.GRES.PerNode, err = gres.ParseSpec(fmt.Sprint("gpu:", w.gpus))
		must(s.t, err)
	}
	return req
}

func (s *site) submitTraining() {
	training := s.newRequest("training")
	training.Jobs[0].Request.Recovery = job.RecoveryOptions{CheckpointSignal: job.Signal{Number: 10, Before: 120, Shell: true}, MaxRestarts: new(uint32(100))}
	s.call(alice, api.MethodSubmit, training, new(api.SubmitReply))
}

func (s *site) startWorkloads() {
	s.submitTraining()
	service := &api.ServiceRequest{Name: "service", Create: true, Submit: s.newRequest("service"), StartupTimeoutMS: new(uint32(2 * replicaStartup.Milliseconds()))}
	s.call(bob, api.MethodChangeService, service, new(api.ServiceReply))

	var crontab api.CrontabRequest
	for i, entry := range []struct{ name, spec string }{{"nightly", "30 2 * * *"}, {"monthly", "0 0 1 * *"}} {
		req := s.newRequest(entry.name)
		cron := job.Cron{Spec: entry.spec, FirstLine: uint32(i), LastLine: uint32(i)}
		crontab.Text += entry.spec + " true\n"
		crontab.Entries = append(crontab.Entries, api.CrontabEntry{Cron: cron, Script: req.Script, Job: req.Jobs[0]})
	}
	s.call(alice, api.MethodSetCrontab, &crontab, new(api.CrontabResult))
}

// renewCertificate gets a certificate for a login host, and checks that it replaces old, which is nil at first.
func (s *site) renewCertificate(old *x509.Certificate) *x509.Certificate {
	var created api.TokenReply
	s.call(root, api.MethodTokens, &api.TokenRequest{Verb: "create", Role: "login", Uses: 1}, &created)
	token, err := identity.ParseToken(created.Token)
	must(s.t, err)
	_, csr, err := identity.NewCertificateRequest()
	must(s.t, err)
	var joined api.JoinReply
	req := &api.JoinRequest{ID: binary.BigEndian.Uint64(token.ID[:]), Secret: token.Secret[:], Name: "login", Certificate: csr, Renew: old != nil}
	s.call(root, api.MethodJoin, req, &joined)
	renewed, err := x509.ParseCertificate(joined.Certificate)
	must(s.t, err)
	isRefused := func(c *x509.Certificate) bool {
		return s.Snapshot().Trust().IsRefused("login", "login", job.Time(identity.IssuedAt(c)))
	}
	if isRefused(renewed) || old != nil && (!isRefused(old) || !renewed.NotAfter.After(old.NotAfter)) {
		s.t.Errorf("the certificate from %v has not replaced its predecessor", renewed.NotBefore)
	}
	return renewed
}

// figures holds cells of reports, by the last label of the row and the column, as in "alice cpu_hours".
type figures map[string]float64

// rounding is the largest error of a cell.
const rounding = 0.0101

func (s *site) reportSource() report.Source {
	return report.Source{Usage: func(m api.Method[*api.UsageQuery, *api.UsageReply], q *api.UsageQuery, reply *api.UsageReply) error {
		return s.CallOn(s.t, s.controller, root, m, q, reply)
	}}
}

// cellsOf returns the cells of a report under the keys of figures.
func cellsOf(r *report.Report) map[string]string {
	cells := map[string]string{}
	for _, row := range r.Rows {
		for i, column := range r.Columns {
			cells[row[r.Labels-1]+" "+column] = row[i]
		}
	}
	return cells
}

// checkReports compares the reports of a period with the nodes' tally, and returns the compared cells.
func (s *site) checkReports(period string, from, to time.Time) figures {
	cells := map[string]string{}
	for _, name := range []string{"usage", "chargeback", "utilization"} {
		r, err := report.Fetch(s.reportSource(), name, period, report.Layout{}, false, s.Now().Std())
		must(s.t, err)
		maps.Copy(cells, cellsOf(r))
	}
	want := figures{"cpu reported_hours": 4 * 16 * to.Sub(from).Hours()}
	for user, uid := range map[string]uint32{"alice": alice, "bob": bob} {
		cpu, gpu := s.nodes.tally(uid, from, to)
		want[user+" cpu_hours"] = float64(cpu) / 3600
		want[user+" gpu_hours"] = float64(gpu) / 3600
		want[user+" total"] = (0.02*float64(cpu) + 1.5*float64(gpu)) / 3600
		want["cpu allocated_hours"] += float64(cpu) / 3600
	}
	got := figures{}
	for key := range want {
		var err error
		got[key], err = strconv.ParseFloat(cells[key], 64)
		if err != nil || math.Abs(got[key]-want[key]) > rounding {
			s.t.Errorf("report for %s, from %v: %s is %q, want %.2f", period, from, key, cells[key], want[key])
		}
	}
	return got
}

// checkYear checks that the reports from just after each month still hold, and add up to the year's.
func (s *site) checkYear(months []figures) {
	sums := figures{}
	for i, month := range months {
		from := s.date(time.Month(i+1), 1, 0)
		s.checkReports(from.Format("2006-01"), from, from.AddDate(0, 1, 0))
		for key, value := range month {
			sums[key] += value
		}
	}
	for key, total := range s.checkReports("last-year", s.date(time.January, 1, 0), s.date(time.December, 32, 0)) {
		if total == 0 || math.Abs(sums[key]-total) > 12*rounding {
			s.t.Errorf("%s: the months add up to %.2f, and the year has %.2f", key, sums[key], total)
		}
	}
}

// checkUsageReset checks that fair-share usage covers only the current month.
func (s *site) checkUsageReset(first, lastUpdate time.Time) {
	snap := s.Snapshot()
	got := int64(snap.Usage("bio", "bob", "", "").Raw.Seconds())
	// As in Slurm, a reset precedes the charge for the interval before it.
	least, _ := s.nodes.tally(bob, first, lastUpdate)
	most, _ := s.nodes.tally(bob, first.Add(-time.Duration(taskClock)), s.Now().Std())
	if snap.UsageResetAt() != job.NewTime(first) || got < least || got > most {
		s.t.Errorf("usage is %d since %v, want %d to %d since %v", got, snap.UsageResetAt().Std(), least, most, first)
	}
}

// stateSize returns the bytes of a snapshot without the event log, which a year of this load does not fill.
func (s *site) stateSize() int {
	var snapshot bytes.Buffer
	must(s.t, s.Snapshot().WriteSnapshot(&snapshot))
	size := snapshot.Len()
	for e := range s.Snapshot().Events(0) {
		record := wire.Encode(binary.AppendUvarint(nil, e.Cursor), e)
		header := binary.AppendUvarint([]byte{0}, uint64(len(record)))
		size -= len(header) + len(record)
	}
	return size
}

// checkLevel compares the smallest size of each quarter, because a sample may include jobs that await their purge.
func (s *site) checkLevel(sizes []int) {
	s.t.Logf("bytes of state by month: %v", sizes)
	// The five associations have a row of spending for the quarter only once its first month has ended.
	const quarterRowsBytes = 5 * 100
	for quarter := range slices.Chunk(sizes, 3) {
		if slices.Min(quarter) > slices.Min(sizes[:3])*103/100+quarterRowsBytes {
			s.t.Errorf("the state has grown from %v to %v bytes", sizes[:3], quarter)
		}
	}
}

// checkCron checks that each entry ran once whenever it was due, also when daylight saving time skips or repeats 02:30.
func (s *site) checkCron() {
	const layout = "Jan 2 15:04"
	late := map[string]string{"Mar 26 02:30": "Mar 26 03:00", "Jun 1 00:00": "Jun 1 02:00"}
	due := map[string][]string{}
	for d := 1; d <= days+2; d++ {
		date := s.date(time.January, d, 12)
		due["nightly"] = append(due["nightly"], date.Format("Jan 2")+" 02:30")
		if date.Day() == 1 {
			due["monthly"] = append(due["monthly"], date.Format("Jan 2")+" 00:00")
		}
	}
	for name, times := range due {
		runs := s.nodes.runsOf(name)
		if len(runs) != len(times) {
			s.t.Fatalf("the %s entry ran %d times, want %d", name, len(runs), len(times))
		}
		for i, r := range runs {
			if got, want := r.start.Std().In(s.zone).Format(layout), cmp.Or(late[times[i]], times[i]); got != want {
				s.t.Fatalf("the %s entry ran on %s, want %s", name, got, want)
			}
		}
	}
}

// records returns what the history has of a job.
func (s *site) records(id job.ID) (list []*job.Job) {
	must(s.t, s.ledger.Jobs(s.t.Context(), accounting.Lookup{IDs: []job.ID{id}}, func(j *job.Job) bool {
		list = append(list, j)
		return true
	}))
	return list
}

func (s *site) checkTraining() {
	runs := s.nodes.runsOf("training")
	want := int(workloads["training"].duration/timeLimit) + 1
	isComplete := func(j *job.Job) bool { return j.State == job.Completed && int(j.Attempt.Number) == want-1 }
	if len(runs) != want || !slices.ContainsFunc(s.records(runs[0].id), isComplete) {
		s.t.Errorf("the training job ran %d times, want it to complete with run %d", len(runs), want)
	}
}

// checkService checks that each replica was replaced without a gap before its time limit.
func (s *site) checkService() {
	runs := s.nodes.runsOf("service")
	if want := int(days * day / timeLimit); len(runs) < want || len(runs) > want+3 || runs[len(runs)-1].end < s.Now() {
		s.t.Fatalf("the service had %d replicas, want about %d, of which the last still runs", len(runs), want)
	}
	for i, r := range runs[1:] {
		waitedForController := r.start.Std().Sub(s.date(time.June, 1, 2)).Abs() < time.Hour // the end of the outage
		if r.ready == 0 || r.ready > runs[i].end && !waitedForController {
			s.t.Fatalf("the service had no replica from %v to %v", runs[i].end.Std(), r.ready.Std())
		}
	}
}

// checkPurges checks that finished jobs have left the state, and after keep_jobs the history.
func (s *site) checkPurges() {
	cutoff := job.NewTime(time.Date(year, time.October, 1, 0, 0, 0, 0, time.UTC))
	runs := s.nodes.runsOf("batch")
	if len(runs) < days*batchJobsPerDay {
		s.t.Fatalf("only %d batch jobs ran", len(runs))
	}
	for _, r := range runs[:days*batchJobsPerDay] {
		want := 0
		if r.end >= cutoff {
			want = 1
		}
		if got := len(s.records(r.id)); got != want || s.Snapshot().Job(r.id) != nil {
			s.t.Fatalf("job %d ended on %v and has %d records, want %d and none in the state", r.id, r.end.Std(), got, want)
		}
	}
}
