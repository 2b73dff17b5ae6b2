package pages

import v1 "muster/api/v1"

// ReportPage is a report as the page Usage shows it.
type ReportPage struct {
	Table   v1.Report `json:"table" doc:"It has the columns and the units of the CSV, and so has waits in minutes."`
	GPUUses []GPUUse  `json:"gpu_uses,omitempty" doc:"For the report gpus, its uses in their usual order. The row of each that has the depth 0 holds its sum."`
}

// GPUUse explains a value of the column use.
type GPUUse struct {
	Use  string `json:"use"`
	Text string `json:"text" doc:"It completes the phrase \"GPU hours that were\"."`
}
