package api

// Verbs of a ControllersRequest.
const (
	VerbDemote   = "demote"   // make a non-voter
	VerbDelete   = "delete"   // remove from the Raft group
	VerbTransfer = "transfer" // transfer leadership; without a name, to any other voter
	// VerbEnroll adds a joining controller to the configuration and, as a non-voter, to the Raft
	// group. It can be repeated.
	VerbEnroll = "enroll"
	// VerbActivate promotes an enrolled controller unless that would make the number of voters even.
	// It is rejected with ErrState until the controller has caught up.
	VerbActivate = "activate"
)

// ControllersRequest makes one change to the membership or leadership of the controllers.
type ControllersRequest struct {
	Verb    string `wire:"1"`
	Name    string `wire:"2"`
	Address string `wire:"3"` // host:port, for VerbEnroll
	Force   bool   `wire:"4"` // proceed even if the remaining voters would lack a quorum

	// For VerbEnroll only.
	HTTPPort uint16 `wire:"235"` // 0 means the port of the first controller
	HasData  bool   `wire:"236"` // the controller's data directory is not empty
}
