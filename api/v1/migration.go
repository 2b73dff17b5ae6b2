package v1

// MigrationVerification compares the cluster with an export from Slurm. Its lists hold lines for people, whose wording may change.
type MigrationVerification struct {
	Compared    []string `json:"compared"`
	Notes       []string `json:"notes" doc:"Such as what could not be compared."`
	Differences []string `json:"differences" doc:"Empty if the cluster matches the export."`
}
