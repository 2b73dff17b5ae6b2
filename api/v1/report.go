package v1

// Report is a table of muster report. It defines the output of muster report --json.
type Report struct {
	Report  string           `json:"report"`
	Cluster string           `json:"cluster"`
	Period  string           `json:"period"`
	From    string           `json:"from" doc:"In RFC 3339 format, in the cluster's time zone."`
	To      string           `json:"to" doc:"Like from. It is not part of the period."`
	Open    bool             `json:"open" doc:"The period has not ended."`
	Notes   []string         `json:"notes" doc:"Sentences about what the figures cover."`
	Columns []ReportColumn   `json:"columns"`
	Rows    []map[string]any `json:"rows" doc:"The values by column name; null was not measured. A report by account is in tree order, and its rows also have depth, the number of subtotals that include them, and is_total."`
}

// ReportColumn describes a column of a Report.
type ReportColumn struct {
	Name     string `json:"name"`
	Heading  string `json:"heading"`
	IsLabel  bool   `json:"is_label" doc:"Its values are text. Otherwise they are numbers."`
	Decimals int    `json:"decimals" doc:"The precision of its numbers."`
}
