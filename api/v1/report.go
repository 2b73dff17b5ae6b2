package v1

// Report is a table of muster report. It defines the output of muster report --json.
type Report struct {
	Report    string           `json:"report"`
	Cluster   string           `json:"cluster"`
	Period    string           `json:"period"`
	StartTime Time             `json:"start_time"`
	EndTime   Time             `json:"end_time" doc:"It is not part of the period."`
	Zone      string           `json:"zone" doc:"The IANA time zone in which the days of the period begin."`
	Open      bool             `json:"open" doc:"The period has not ended."`
	Notes     []string         `json:"notes" doc:"Sentences about what the figures cover."`
	Columns   []ReportColumn   `json:"columns"`
	Rows      []map[string]any `json:"rows" doc:"The values by column name. Durations are in seconds. A column with hours in its name is an amount of a resource, such as GPU-hours or node-hours, and chargeback is in the currency of the prices. A value that was not measured is omitted. A report by account is in tree order, and its rows also have depth, the number of subtotals that include them, and is_total."`
}

// ReportColumn describes a column of a Report.
type ReportColumn struct {
	Name     string `json:"name"`
	Heading  string `json:"heading"`
	IsLabel  bool   `json:"is_label" doc:"Its values are text. Otherwise they are numbers."`
	Decimals int    `json:"decimals" doc:"The precision of its numbers."`
}
