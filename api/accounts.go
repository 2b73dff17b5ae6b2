package api

// AccountingChange is one sacctmgr(1) command that changes the registry. It holds the arguments as
// typed, except for their letter case.
type AccountingChange struct {
	Verb   string   `wire:"1"` // add, modify, delete, load
	Entity string   `wire:"2"` // account, user, qos, resource or coordinator; "tree" for load
	Names  []string `wire:"3"`
	Where  []Pair   `wire:"4"`
	Set    []Pair   `wire:"5"`
	Commit bool     `wire:"6"` // false for a dry run
	Text   string   `wire:"7"` // contents of the file, for load
	// Edits replaces Where and Set with changes to individual records, which are applied together or
	// not at all. Entity may then be "association". With Verb "modify", missing records are created.
	// With "add", associations that exist are left alone.
	Edits []AccountingEdit `wire:"260"`
}

// AccountingEdit selects one account, user, association or QOS, and gives the fields to set.
type AccountingEdit struct {
	Account   string `wire:"1"`
	User      string `wire:"2"`
	Partition string `wire:"3"`
	QOS       string `wire:"4"`
	// Set holds sacctmgr's options for the account, user or QOS, with their full names in lower case.
	// There are also "coordinators" for an account, and "wckeys" and "oldname" for a user.
	Set []Pair `wire:"5"`
	// Association holds the options for the association. A TRES list replaces the old list.
	Association []Pair `wire:"6"`
	// IsListed means that the values come from a listing, which includes inherited values. Those stay
	// inherited.
	IsListed  bool `wire:"7"`
	IsDefault bool `wire:"8"` // Account becomes the user's default account
}

// AccountingChangeReply holds the output of an AccountingChange for sacctmgr to print.
type AccountingChangeReply struct {
	Text           string `wire:"1"`   // standard output
	NothingChanged bool   `wire:"2"`   // nothing was changed, and sacctmgr exits with 1
	UpToDate       bool   `wire:"3"`   // nothing needed changing, which counts as success
	Warning        string `wire:"100"` // for standard error, one warning per line
	// The remaining fields describe a load, in lines for people.
	Changes       []string `wire:"4"`
	RequiresForce []string `wire:"5"` // why it is committed only with LoadForce
}

// The Names of a load, besides cluster=NAME, which overrides the name in the file. By default, whatever the
// file omits is kept.
const (
	// LoadClean makes the associations equal to the file, and deletes the accounts and users that it omits.
	// With "=" and a list of kinds, it also makes the records of those kinds equal to the file.
	LoadClean = "clean"
	// LoadCleanAll makes the whole registry equal to the file.
	LoadCleanAll = LoadClean + "=account,qos,resource,user"
	// LoadForce lets LoadClean delete most associations, or what pending jobs and partitions rely on.
	LoadForce = "force"
	// LoadReplace is for a copy of Slurm's database. Each record of the file replaces the existing one,
	// except for its guarantee. Names keep their case, and unsupported options become warnings.
	LoadReplace = "replace"
)
