package accounting

import (
	"cmp"
	"fmt"
	"strings"

	"muster/job"
)

// A budget bounds what the jobs of an association use in a calendar period. It is checked like GrpTRESMins, but against
// a tally of its own, the spending, which neither decays nor is reset with the usage that fair share rests on.

// BudgetPeriod is the calendar period after which a budget is renewed.
type BudgetPeriod uint8

// Budget periods. The values are persisted; never reorder them.
const (
	Monthly   BudgetPeriod = iota + 1 // since version 2
	Quarterly                         // since version 2
	Yearly                            // since version 2
)

var budgetPeriods = [...]struct {
	name, noun string
	months     Month
}{Monthly: {"monthly", "month", 1}, Quarterly: {"quarterly", "quarter", 3}, Yearly: {"yearly", "year", 12}}

// BudgetPeriods returns all periods, shortest first.
func BudgetPeriods() []BudgetPeriod { return []BudgetPeriod{Monthly, Quarterly, Yearly} }

// String returns the period's name, such as "monthly", or "" for 0.
func (p BudgetPeriod) String() string { return budgetPeriods[min(p, Yearly)].name }

// Span returns the first month of the period that contains m, and that of the next period.
func (p BudgetPeriod) Span(m Month) (first, next Month) {
	length := budgetPeriods[max(Monthly, min(p, Yearly))].months
	first = m - m%length
	return first, first + length
}

// Period returns the period of the budget.
func (l *Limits) Period() BudgetPeriod { return cmp.Or(l.BudgetPeriod, Monthly) }

// Month counts the months since the beginning of the year 0, in the cluster's time zone.
type Month uint32

// NewMonth returns a month of a year. January is 1.
func NewMonth(year, month int) Month { return Month(12*year + month - 1) }

// Date is the inverse of NewMonth.
func (m Month) Date() (year, month int) { return int(m / 12), int(m%12) + 1 }

// FirstDay returns the date on which the month begins, such as 2027-02-01.
func (m Month) FirstDay() string {
	year, month := m.Date()
	return fmt.Sprintf("%04d-%02d-01", year, month)
}

// Calendar tells the state machine, which knows no time zones, in which month it is.
type Calendar struct {
	Month Month    `wire:"1"`
	Start job.Time `wire:"2"`
	End   job.Time `wire:"3"`
}

// SpendingSource provides what counts against budgets.
type SpendingSource interface {
	// Spent returns the usage of an association, with everything below it, in the current period of its budget.
	Spent(a *Association) *Usage
	// Month returns the current month, or 0 if spending is not counted yet.
	Month() Month
}

// Balance is the state of the budget that an association has for one TRES.
type Balance struct {
	Account   string       `wire:"1"`
	User      string       `wire:"2"`
	Partition string       `wire:"3"`
	TRES      string       `wire:"4"`
	Period    BudgetPeriod `wire:"5"`
	Month     Month        `wire:"6"` // the current one
	Amount    uint64       `wire:"7"` // in TRES-seconds
	Used      uint64       `wire:"8"` // likewise; it can exceed Amount
}

// NewBalance returns the balance of one entry of an association's budget.
func NewBalance(a *Association, amount TRESCount, spent *Usage, month Month) Balance {
	return Balance{
		Account: a.Account, User: a.User, Partition: a.Partition, TRES: amount.Name, Period: a.Limits.Period(), Month: month,
		Amount: amount.Count, Used: spent.Get(amount.Name).Seconds(),
	}
}

// Left returns the TRES-seconds that remain.
func (b *Balance) Left() uint64 { return b.Amount - min(b.Amount, b.Used) }

// The percentages of a budget at which its users are told.
const (
	BudgetLow    = 80
	BudgetUsedUp = 100
)

// Threshold returns the highest of BudgetLow and BudgetUsedUp that the use has reached, or 0.
func (b *Balance) Threshold() uint64 {
	switch {
	case b.Used >= b.Amount:
		return BudgetUsedUp
	case NewTRESSeconds(b.Used, 100).Compare(NewTRESSeconds(b.Amount, BudgetLow)) >= 0:
		return BudgetLow
	}
	return 0
}

// Holder names the association, as in "account vision".
func (b *Balance) Holder() string {
	return (&Association{Account: b.Account, User: b.User, Partition: b.Partition}).String()
}

// String describes the balance in a clause that begins with its Holder.
func (b *Balance) String() string {
	_, next := b.Period.Span(b.Month)
	return fmt.Sprintf("%s has used %s of its budget of %s %s hours for this %s, which is renewed on %s",
		b.Holder(), FormatHours(b.Used), FormatHours(b.Amount), b.TRES, budgetPeriods[min(b.Period, Yearly)].noun, next.FirstDay())
}

// BudgetStep is the hundredth of an hour, in seconds. Budgets are multiples of it, so that FormatHours is exact for them.
const BudgetStep = 36

// FormatHours formats seconds as hours with up to two decimals, rounded down.
func FormatHours(seconds uint64) string {
	steps := seconds / BudgetStep
	return strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%d.%02d", steps/100, steps%100), "0"), ".")
}

// FormatBudget formats a budget as sacctmgr reads it, such as "cpu=20000,gres/gpu=1500.5".
func FormatBudget(budget TRESList) string {
	items := make([]string, len(budget))
	for i, a := range budget {
		items[i] = a.Name + "=" + FormatHours(a.Count)
	}
	return strings.Join(items, ",")
}

// LowBudgets returns the balances that have reached BudgetLow among those that a job would draw on.
func (r *Rules) LowBudgets(req *LimitRequest) (low []Balance) {
	if !r.Limits || !r.Registry.HasBudgets() {
		return nil
	}
	c := r.newLimitCheck(emptyCluster{}, req)
	for l := range c.levels.each {
		for _, amount := range l.Limits.Budget {
			if b := c.balance(&l, amount); b.Threshold() > 0 && req.Want.Get(amount.Name) > 0 && !c.isUncharged() {
				low = append(low, b)
			}
		}
	}
	return low
}

// balance returns the balance of an entry of a level's budget.
func (c *limitCheck) balance(l *Level, amount TRESCount) Balance {
	return NewBalance(l.Assoc, amount, c.rules.Spending.Spent(l.Assoc), c.rules.Spending.Month())
}

// HasBudgets reports whether any association has a budget.
func (r *Registry) HasBudgets() bool { return r.hasBudgets }
