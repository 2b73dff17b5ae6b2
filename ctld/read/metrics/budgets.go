package metrics

import (
	"context"

	dto "github.com/prometheus/client_model/go"

	"muster/api/convert"
	"muster/ctld/read/readmodel"
)

// gatherBudgets returns the balances of the budgets.
func (e *Exporter) gatherBudgets(context.Context) ([]*dto.MetricFamily, error) {
	var f families
	amount := f.gauge("muster_budget_hours", "TRES-hours that an account or user may use in a period.")
	used := f.gauge("muster_budget_used_hours", "TRES-hours used in the current period, including running jobs.")
	left := f.gauge("muster_budget_left_hours", "TRES-hours that remain in the current period.")
	renewal := f.gauge("muster_budget_renewal_timestamp_seconds", "When the next period begins.")
	for _, b := range convert.Budgets(readmodel.Budgets(e.Core.Snapshot(), e.Core.Now())).Items {
		labels := []*dto.LabelPair{label("account", b.Account), label("username", b.User), label("partition", b.Partition), label("tres", b.TRES)}
		amount.add(b.BudgetHours, labels...)
		used.add(b.UsedHours, labels...)
		left.add(b.LeftHours, labels...)
		renewal.add(float64(b.RenewalTime.Unix()), labels...)
	}
	return f.list, nil
}
