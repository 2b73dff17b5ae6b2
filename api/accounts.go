package api

import "muster/job"

// AccountingChange is one sacctmgr(1) command that changes the registry. It holds the arguments as
// typed, except for their letter case.
type AccountingChange struct {
	Verb   string   `wire:"1"` // add, modify, delete, load
	Entity string   `wire:"2"` // account, user, qos or coordinator; "tree" for load
	Names  []string `wire:"3"`
	Where  []Pair   `wire:"4"`
	Set    []Pair   `wire:"5"`
	Commit bool     `wire:"6"` // false for a dry run
	Text   string   `wire:"7"` // contents of the file, for load
}

// AccountingChangeReply holds the output of an AccountingChange for sacctmgr to print.
type AccountingChangeReply struct {
	Text           string `wire:"1"`   // standard output
	NothingChanged bool   `wire:"2"`   // nothing was changed, and sacctmgr exits with 1
	UpToDate       bool   `wire:"3"`   // nothing needed changing, which counts as success
	Warning        string `wire:"100"` // for standard error, one warning per line
}

// TableQuery requests a Table of accounting data.
type TableQuery struct {
	// Entity selects the table: account, user, assoc, ownassoc (associations without inherited
	// limits), qos, cluster, tres, dump, share, quota, priority, weight, wckey, transaction, event
	// or reservation.
	Entity string `wire:"1"`
	// From and To limit the time range of historical records; 0 leaves that end open.
	From    job.Time `wire:"2"`
	To      job.Time `wire:"3"`
	Deleted bool     `wire:"4"` // include deleted accounts, users, associations or QOS
}

// Table is a list of records whose values are already formatted as Slurm prints them.
type Table struct {
	Fields []string   `wire:"1"` // column names, in lower case
	Rows   []TableRow `wire:"2"`
}

// TableRow is one record of a Table, with one value per column.
type TableRow struct {
	Values []string `wire:"1"`
}
