package year

import (
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/api/report"
	"muster/job"
)

// alice's training on 8 GPUs needs 300 days, and her team has 2,000 GPU hours a month.
func TestBudget_TrainingPausesUntilTheNextMonth(t *testing.T) {
	const budgetHours = 2000
	synctest.Test(t, func(t *testing.T) {
		zone, err := time.LoadLocation("Europe/Berlin")
		must(t, err)
		s := &site{zone: zone}
		time.Sleep(time.Until(s.date(time.February, 10, 12))) // March has a change of daylight saving time
		s.controller = newController(t)
		s.nodes = &nodes{c: s.controller, running: map[job.ID]*run{}}
		s.call(root, api.MethodAccountingChange, &api.AccountingChange{
			Verb: "modify", Entity: "account", Names: []string{"phys"}, Commit: true,
			Set: []api.Pair{{Name: "budgethours", Value: "gres/gpu=" + strconv.Itoa(budgetHours)}},
		}, new(api.AccountingChangeReply))
		s.submitTraining()

		// The leader's tasks run only at each taskClock here, and not every few seconds.
		overrun := 8 * (time.Duration(taskClock) + saveTime).Hours()
		for _, month := range []time.Month{time.February, time.March} {
			s.call(bob, api.MethodSubmit, s.newRequest("batch"), new(api.SubmitReply))
			s.nodes.runUntil(s.date(month, 28, 12))
			_, seconds := s.nodes.tally(alice, s.date(month, 1, 0), s.date(month+1, 1, 0))
			used := float64(seconds) / 3600
			if used < budgetHours || used > budgetHours+overrun {
				t.Errorf("%s: the team has used %.2f GPU hours, want %d and at most %.2f more", month, used, budgetHours, overrun)
			}
			s.checkBalance(used, s.date(month+1, 1, 0))
			if j := s.Snapshot().Job(1); j.State != job.Pending || j.Hold.IsHeld() {
				t.Errorf("%s: the training is %s (%s), want it to wait", month, j.State, j.Reason)
			}
			s.restart(time.Hour, 0)
		}
		s.nodes.runUntil(s.date(time.April, 1, 12))

		var resumed []time.Time
		runs := s.nodes.runsOf("training")
		for i, r := range runs[1:] {
			if runs[i].hasReachedLimit {
				resumed = append(resumed, r.start.Std().Truncate(time.Second).In(zone))
			}
		}
		if len(resumed) != 2 || !resumed[0].Equal(s.date(time.March, 1, 0)) || !resumed[1].Equal(s.date(time.April, 1, 0)) {
			t.Errorf("the training has saved at its budget and resumed at %v, want the beginning of March and of April", resumed)
		}
	})
}

// checkBalance compares the balance of the only budget with the nodes' tally and with this month's report.
func (s *site) checkBalance(usedHours float64, renewal time.Time) {
	var list api.AccountingList
	s.call(alice, api.MethodAccountingList, &api.AccountingListQuery{Kinds: api.ListQuotas}, &list)
	b := list.Budgets[0]
	if math.Abs(float64(b.Used)/3600-usedHours) > 1e-6 || !b.End.Std().Equal(renewal) {
		s.t.Errorf("the balance is %+v, want %.2f hours used until %v", b, usedHours, renewal)
	}
	r, err := report.Fetch(s.reportSource(), "usage", "this-month", report.Layout{}, false, s.Now().Std())
	must(s.t, err)
	if reported, err := strconv.ParseFloat(cellsOf(r)["alice gpu_hours"], 64); err != nil || math.Abs(reported-usedHours) > rounding {
		s.t.Errorf("the report has %.2f GPU hours (%v), want %.2f", reported, err, usedHours)
	}
}
