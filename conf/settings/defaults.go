package settings

// Defaults selects the values of the keys that cluster.toml omits, where Muster recommends others than Slurm has.
type Defaults uint8

// The sets of defaults. A cluster of version 1 has Slurm's.
const (
	SlurmDefaults       Defaults = iota
	RecommendedDefaults          // since version 2
)

// String returns the value of the key defaults that selects d.
func (d Defaults) String() string {
	if d == RecommendedDefaults {
		return "recommended"
	}
	return "slurm"
}
