package v1

// Budget is the balance of what an account, or a user in an account, may use of one TRES in a period.
type Budget struct {
	Account     string  `json:"account" doc:"An account's figures include its sub-accounts."`
	User        string  `json:"user,omitempty" doc:"Omitted for the budget of a whole account."`
	Partition   string  `json:"partition,omitempty" doc:"Set if the user's association is for one partition."`
	TRES        string  `json:"tres" example:"gres/gpu"`
	Period      string  `json:"period" doc:"monthly, quarterly or yearly."`
	BudgetHours float64 `json:"budget_hours"`
	UsedHours   float64 `json:"used_hours" doc:"Including running jobs. It can exceed the budget."`
	LeftHours   float64 `json:"left_hours"`
	Level       string  `json:"level" doc:"ok, low from 80 percent on, or used_up."`
	StartTime   Time    `json:"start_time" doc:"The beginning of the period, or when the cluster began to count if that is later."`
	RenewalTime Time    `json:"renewal_time" doc:"The end of the period."`
	RenewalDate string  `json:"renewal_date" example:"2027-02-01" doc:"The date of renewal_time in the cluster's time zone."`
}
