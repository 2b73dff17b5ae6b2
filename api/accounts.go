package api

import (
	"muster/internal/wire"
	"muster/job"
)

// RPC methods for accounts, users, associations and QOS.
const (
	MethodAccountingChange = "book.change" // AccountingChange, AccountingChangeReply: sacctmgr add, modify, delete
	MethodAccountingList   = "book.list"   // TableQuery, Table: sacctmgr show, sshare, sprio
)

// AccountingChange is one sacctmgr(1) command that changes the registry. It holds the arguments as
// typed, except for their letter case.
type AccountingChange struct {
	Verb   string // add, modify, delete, load
	Entity string // account, user, qos or coordinator; "tree" for load
	Names  []string
	Where  []Pair
	Set    []Pair
	Commit bool   // false for a dry run
	Text   string // contents of the file, for load
}

// Code implements wire.Message.
func (b *AccountingChange) Code(w *wire.Coder) {
	w.String(1, &b.Verb)
	w.String(2, &b.Entity)
	wire.Texts(w, 3, &b.Names)
	wire.Slice(w, 4, &b.Where)
	wire.Slice(w, 5, &b.Set)
	w.Bool(6, &b.Commit)
	w.String(7, &b.Text)
}

// AccountingChangeReply holds the output of an AccountingChange for sacctmgr to print.
type AccountingChangeReply struct {
	Text           string // standard output
	NothingChanged bool   // nothing was changed, and sacctmgr exits with 1
	UpToDate       bool   // nothing needed changing, which counts as success
}

// Code implements wire.Message.
func (b *AccountingChangeReply) Code(w *wire.Coder) {
	w.String(1, &b.Text)
	w.Bool(2, &b.NothingChanged)
	w.Bool(3, &b.UpToDate)
}

// TableQuery requests a Table of accounting data.
type TableQuery struct {
	// Entity selects the table: account, user, assoc, ownassoc (associations without inherited
	// limits), qos, cluster, tres, dump, share, priority, weight, wckey, transaction, event or
	// reservation.
	Entity string
	// From and To limit the time range of historical records; 0 leaves that end open.
	From, To job.Time
	Deleted  bool // include deleted accounts, users, associations or QOS
}

// Code implements wire.Message.
func (q *TableQuery) Code(w *wire.Coder) {
	w.String(1, &q.Entity)
	wire.Int(w, 2, &q.From)
	wire.Int(w, 3, &q.To)
	w.Bool(4, &q.Deleted)
}

// Table is a list of records whose values are already formatted as Slurm prints them.
type Table struct {
	Fields []string // column names, in lower case
	Rows   []TableRow
}

// Code implements wire.Message.
func (t *Table) Code(w *wire.Coder) {
	wire.Texts(w, 1, &t.Fields)
	wire.Slice(w, 2, &t.Rows)
}

// TableRow is one record of a Table, with one value per column.
type TableRow struct{ Values []string }

// Code implements wire.Message.
func (t *TableRow) Code(w *wire.Coder) {
	// wire.Texts keeps empty values, so the columns stay aligned.
	wire.Texts(w, 1, &t.Values)
}
