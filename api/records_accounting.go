package api

import (
	"math"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// ListKinds is a set of the parts of an AccountingList.
type ListKinds uint32

// Parts of an AccountingList. Each selects the field of the same name.
const (
	ListAccounts ListKinds = 1 << iota
	ListUsers
	ListAssociations
	ListQOS
	ListClusters
	ListTRES
	ListWCKeys
	ListEmptyAccounts
	ListDump
	ListShares
	ListQuotas
	ListPriorities
	ListWeights
	ListManager
	ListTransactions
	ListEvents
	ListReservations
	ListQuotaJobs
	ListResources
	ListImportedUsage
)

// AccountingListQuery requests an AccountingList.
type AccountingListQuery struct {
	Kinds ListKinds `wire:"1"`
	// From and To limit the time range of historical records; 0 leaves that end open.
	From      job.Time `wire:"2"`
	To        job.Time `wire:"3"`
	Deleted   bool     `wire:"4"` // include deleted accounts, users, associations and QOS
	OwnLimits bool     `wire:"5"` // associations have only the settings that they do not inherit
	// Jobs and Users, which has names, select the jobs of ListPriorities. An empty list selects all.
	Jobs  []JobRef `wire:"6"`
	Users []string `wire:"7"`
}

// AccountingList holds the requested parts of the accounting data, all from one snapshot and
// without the records that private_data hides from the caller. A response may have several chunks.
type AccountingList struct {
	Cluster       string              `wire:"1"`
	Accounts      []AccountRecord     `wire:"2"` // by name
	Users         []UserRecord        `wire:"3"` // by name
	Associations  []AssociationRecord `wire:"4"` // in tree order, then the deleted ones
	QOS           []QOSRecord         `wire:"5"` // by name
	Clusters      []ClusterRecord     `wire:"6"`
	TRES          []string            `wire:"7"`  // names, in the order of their IDs
	WCKeys        []WCKeyRecord       `wire:"8"`  // by name and user
	EmptyAccounts []string            `wire:"9"`  // those without users of their own
	Dump          string              `wire:"10"` // the file that sacctmgr load reads
	Shares        []ShareRecord       `wire:"11"` // in tree order
	Quotas        []QuotaRecord       `wire:"12"` // in tree order, then by TRES
	QuotaJobs     []QuotaJobRecord    `wire:"30"` // in tree order, then by ID
	Priorities    []PriorityRecord    `wire:"13"` // by descending priority of the job
	HasPriorities bool                `wire:"31"` // whether there would be any without the query's Jobs and Users
	Weights       partition.Priority  `wire:"14"`
	Manager       AssocManager        `wire:"15"`
	Transactions  []TransactionRecord `wire:"16"` // oldest first
	Events        []NodeEvent         `wire:"17"` // by start time
	Reservations  []ReservationPeriod `wire:"18"` // by start time

	Resources []accounting.Resource `wire:"255"` // by license name
	// ImportedUsage is the part of the usage that came from Slurm, decayed up to UsageAt. UsageReset is
	// the start of the current usage period. Only operators may list them.
	ImportedUsage []accounting.Usage `wire:"256"`
	UsageAt       job.Time           `wire:"257"`
	UsageReset    job.Time           `wire:"258"`

	Budgets []BudgetRecord `wire:"259,since=2"` // with ListQuotas; in tree order, then by TRES
}

// BudgetRecord is the balance of a budget, including what running jobs have used until now.
type BudgetRecord struct {
	accounting.Balance `wire:"1"`
	// Start is the beginning of the period, or when the cluster began to count if that is later.
	Start job.Time `wire:"2"`
	End   job.Time `wire:"3"`
}

// WithSubaccounts returns accounts extended by all their descendants in l.Associations.
func (l *AccountingList) WithSubaccounts(accounts []string) []string {
	for i := range l.Associations { // parents precede their children
		if a := &l.Associations[i]; slices.Contains(accounts, a.Parent) && !slices.Contains(accounts, a.Account) {
			accounts = append(accounts, a.Account)
		}
	}
	return accounts
}

// AccountRecord is an account whose Coordinators include those of its ancestors.
type AccountRecord struct {
	accounting.Account `wire:"1"`
	GuaranteedTRES     accounting.TRESList `wire:"2"`
	Deleted            bool                `wire:"3"`

	// These are from the account's association.
	Groups       []string                `wire:"4,since=2"`
	Budget       accounting.TRESList     `wire:"5,since=2"`
	BudgetPeriod accounting.BudgetPeriod `wire:"6,since=2"`
}

// UserRecord is a user of the registry.
type UserRecord struct {
	accounting.User `wire:"1"`
	Coordinates     []string `wire:"2"` // accounts, including their sub-accounts
	Deleted         bool     `wire:"3"`
}

// AssociationRecord is an association and its place in the tree.
type AssociationRecord struct {
	accounting.Association `wire:"1"`
	Depth                  uint32 `wire:"2"` // 0 for the root account
	Lineage                string `wire:"3"` // Slurm's path from the root account
	// The settings of the association's user, if it has one.
	DefaultAccount string                `wire:"4"`
	DefaultWCKey   string                `wire:"5"`
	Admin          accounting.AdminLevel `wire:"6"`
	Deleted        bool                  `wire:"7"`
}

// IsDefault reports whether the association is in its user's default account.
func (a *AssociationRecord) IsDefault() bool { return a.User != "" && a.Account == a.DefaultAccount }

// QOSRecord is a QOS of the registry.
type QOSRecord struct {
	accounting.QOS `wire:"1"`
	Deleted        bool `wire:"2"`
}

// ClusterRecord describes the cluster as sacctmgr lists it.
type ClusterRecord struct {
	Host      string                 `wire:"1"` // of the leader; "" if there is none
	Port      uint16                 `wire:"2"`
	Root      accounting.Association `wire:"3"` // the shares and QOS of the root account
	Nodes     string                 `wire:"4"` // hostlist
	NodeCount uint32                 `wire:"5"`
	TRES      accounting.TRESList    `wire:"6"`
}

// WCKeyRecord is one WCKey of one user.
type WCKeyRecord struct {
	Name string `wire:"1"`
	User string `wire:"2"`
}

// Ratio is a float64 in a form that package wire can encode. The zero value is 0.
type Ratio uint64

// NoRatio stands for a figure that does not apply. It is a NaN.
const NoRatio Ratio = math.MaxUint64

// NewRatio returns x as a Ratio.
func NewRatio(x float64) Ratio { return Ratio(math.Float64bits(x)) }

// Float returns the value of r, which may be infinite.
func (r Ratio) Float() float64 { return math.Float64frombits(uint64(r)) }

// ShareRecord holds the figures of sshare(1) for one association. See accounting.Share.
type ShareRecord struct {
	Account        string              `wire:"1"`
	User           string              `wire:"2"`
	Partition      string              `wire:"3"`
	Parent         string              `wire:"4"`
	Depth          uint32              `wire:"5"`
	Shares         uint32              `wire:"6"` // may be accounting.SharesOfParent
	NormShares     Ratio               `wire:"7"`
	NormUsage      Ratio               `wire:"8"`
	EffectiveUsage Ratio               `wire:"9"`
	FairShare      Ratio               `wire:"10"`
	LevelFS        Ratio               `wire:"11"`
	RawUsage       uint64              `wire:"12"` // billing times seconds
	GrpTRESMins    accounting.TRESList `wire:"13"`
	UsedSeconds    accounting.TRESList `wire:"14"` // decayed past usage, without zeros
	RunSeconds     accounting.TRESList `wire:"15"` // left until running jobs reach their limits, without zeros
	Quotas         []QuotaRecord       `wire:"16"` // only for an account
}

// QuotaRecord is the balance of one account in one TRES, with memory in MB. See package sched/quota.
type QuotaRecord struct {
	Account    string           `wire:"1"`
	Parent     string           `wire:"2"`
	Depth      uint32           `wire:"3"`
	TRES       string           `wire:"4"`
	Guaranteed uint64           `wire:"5"`
	Used       uint64           `wire:"6"`
	Borrowed   uint64           `wire:"7"`
	Lent       uint64           `wire:"8"`
	Limit      accounting.Bound `wire:"9"`  // the account's GrpTRES
	Capacity   uint64           `wire:"10"` // in service
	Blocked    uint64           `wire:"11"` // the part of Used that jobs make unusable without holding it
}

// QuotaJobRecord is a running job that counts against guarantees. The first component stands for a
// heterogeneous job.
type QuotaJobRecord struct {
	Job      string       `wire:"1"` // job ID as squeue prints it
	User     string       `wire:"2"`
	Account  string       `wire:"3"`
	Standing job.Standing `wire:"4"`
}

// PriorityRecord holds the figures of sprio(1) for one pending job in one partition.
type PriorityRecord struct {
	Job       JobRef `wire:"1"` // with both the ID and the SLUID
	Partition string `wire:"2"`
	User      string `wire:"3"`
	Account   string `wire:"4"`
	QOS       string `wire:"5"`
	Priority  uint32 `wire:"6"`
	Site      int32  `wire:"7"`
	Nice      int32  `wire:"8"`

	AgeFactor       PriorityFactor `wire:"9"`
	AssocFactor     PriorityFactor `wire:"10"`
	FairShareFactor PriorityFactor `wire:"11"`
	JobSizeFactor   PriorityFactor `wire:"12"`
	PartitionFactor PriorityFactor `wire:"13"`
	QOSFactor       PriorityFactor `wire:"14"`
	TRESFactors     []TRESFactor   `wire:"15"`
	// ShortnessFactor is not part of Priority; the scheduler adds it when it orders the queue.
	ShortnessFactor PriorityFactor `wire:"16"`
	// Turn is the place of the job's user among the waiting users, from 1. It is 0 unless users take turns.
	Turn uint32 `wire:"17"`
}

// PriorityFactor is one term of a priority.
type PriorityFactor struct {
	Points     uint64 `wire:"1"` // weighted
	Normalized Ratio  `wire:"2"` // from 0 to 1
}

// TRESFactor is the term of one TRES in a priority.
type TRESFactor struct {
	Name       string `wire:"1"`
	Points     uint64 `wire:"2"` // weighted
	Hundredths uint64 `wire:"3"` // the requested part of the partition
}

// AssocManager holds the limits and current usage that scontrol show assoc_mgr prints.
type AssocManager struct {
	Users        []accounting.User `wire:"1"`
	Associations []AssociationUse  `wire:"2"`
	QOS          []QOSUse          `wire:"3"`
}

// AssociationUse is an association with its usage, which for an account includes all descendants.
type AssociationUse struct {
	Association AssociationRecord `wire:"1"`
	Share       ShareRecord       `wire:"2"` // without its lists
	LevelShares uint32            `wire:"3"` // of the association and its siblings
	Use         GroupUse          `wire:"4"`
}

// QOSUse is a QOS with its usage, and that of the accounts and users that have jobs in it. If
// usage or users are private, Use is empty and the lists hold only what the caller may see.
type QOSUse struct {
	QOS      accounting.QOS `wire:"1"`
	Use      GroupUse       `wire:"2"`
	Accounts []GroupUse     `wire:"3"`
	Users    []GroupUse     `wire:"4"`
}

// GroupUse is what a group of jobs counts against its limits. The lists omit zeros.
type GroupUse struct {
	Name        string              `wire:"1"` // of an account or user in a QOS
	Jobs        uint64              `wire:"2"`
	Submitted   uint64              `wire:"3"`
	Accruing    uint64              `wire:"4"`
	Held        accounting.TRESList `wire:"5"`
	RunMinutes  accounting.TRESList `wire:"6"` // left until running jobs reach their limits
	UsedMinutes accounting.TRESList `wire:"7"`
	RawUsage    uint64              `wire:"8"` // billing times seconds
	WallSeconds uint64              `wire:"9"`
}

// TransactionRecord is an audited change to an account, user, association, QOS or job record.
type TransactionRecord struct {
	At    job.Time             `wire:"1"`
	Actor string               `wire:"2"`
	Part  accounting.AuditPart `wire:"3"`
}

// NodeEvent is a period in which a node was out of service.
type NodeEvent struct {
	accounting.Event `wire:"1"`
	Open             bool `wire:"2"` // the node is still in that state, and To is the current time
}

// ReservationPeriod is a period in which a reservation did not change.
type ReservationPeriod struct {
	Name string              `wire:"1"`
	TRES accounting.TRESList `wire:"2"`
	From job.Time            `wire:"3"`
	To   job.Time            `wire:"4"`
	// UnusedSeconds is the reservation's idle CPU time over all its periods, divided by its CPUs.
	UnusedSeconds uint64 `wire:"5"`
}
