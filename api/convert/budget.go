package convert

import (
	"muster/accounting"
	"muster/api"
	v1 "muster/api/v1"
)

// Budgets converts the controller's records.
func Budgets(records []api.BudgetRecord) v1.List[v1.Budget] {
	const secondsPerHour = 3600
	levels := map[uint64]string{0: "ok", accounting.BudgetLow: "low", accounting.BudgetUsedUp: "used_up"}
	budgets := make([]v1.Budget, len(records))
	for i, r := range records {
		_, next := r.Period.Span(r.Month)
		budgets[i] = v1.Budget{
			Account: r.Account, User: r.User, Partition: r.Partition, TRES: r.TRES, Period: r.Period.String(), Level: levels[r.Threshold()],
			BudgetHours: float64(r.Amount) / secondsPerHour, UsedHours: float64(r.Used) / secondsPerHour, LeftHours: float64(r.Left()) / secondsPerHour,
			StartTime: Time(r.Start), RenewalTime: Time(r.End), RenewalDate: next.FirstDay(),
		}
	}
	return v1.NewList(budgets)
}
