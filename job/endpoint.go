package job

import "fmt"

// Variables in the environment of a job with an Endpoint.
const (
	// PortVariable holds the TCP port on which the job must listen, on its first node.
	PortVariable = "MUSTER_PORT"
	// SecretVariable holds the bearer token that the gateway presents to the job. Other users of the node can connect
	// to the port, so the job should require it.
	SecretVariable = "MUSTER_SECRET"
	// SocketVariable holds the path of a Unix socket on which the job may listen instead of its port. Only the job's user can
	// enter its directory, so it does not depend on the packet filter.
	SocketVariable = "MUSTER_HTTP_SOCKET"
)

// The range of PortVariable. It is below the kernel's ephemeral range, so that no outgoing connection takes a port while
// the job is still starting.
const (
	FirstPort = 24000
	LastPort  = 28999
)

// ServiceID identifies a service for all time. 0 is no service.
type ServiceID uint64

// Endpoint says that a job serves HTTP: as a replica of a service, or by sbatch --expose.
type Endpoint struct {
	// Service and Revision identify the template of a replica. Only the controller sets them.
	Service  ServiceID `wire:"1"`
	Revision uint32    `wire:"2"`
	// ReadyPath must answer a GET with a status below 400 while the job is ready. If it is "", the job is ready
	// while it accepts connections.
	ReadyPath string `wire:"3"`
}

// maxReadyPath is the maximum length of Endpoint.ReadyPath in bytes.
const maxReadyPath = 256

// CheckReadyPath returns an error unless path is valid for Endpoint.ReadyPath.
func CheckReadyPath(path string) error {
	isValid := path == "" || path[0] == '/' && len(path) <= maxReadyPath
	for i := range len(path) {
		isValid = isValid && path[i] > ' ' && path[i] <= '~'
	}
	if !isValid {
		return fmt.Errorf("invalid readiness path %.40q: want up to %d printable characters that begin with /, such as /health", path, maxReadyPath)
	}
	return nil
}

// Listener is what a job's first node has reported about its Endpoint in one attempt.
type Listener struct {
	Attempt uint32 `wire:"1"`
	Port    uint16 `wire:"2"`
	// Secret is the value of SecretVariable. It is for gateways only, and must reach no user.
	Secret  string `wire:"3"`
	IsReady bool   `wire:"4"`
	// Problem says why the job is not ready, such as "nothing listens on port 24001".
	Problem string `wire:"5"`
	// ChangedAt is when IsReady last changed, or the time of the first report.
	ChangedAt Time `wire:"6"`
	// FirstReadyAt is 0 if the attempt has never been ready.
	FirstReadyAt Time `wire:"7"`
}

// CurrentListener returns the listener of the job's running attempt, or nil.
func (j *Job) CurrentListener() *Listener {
	if j.Listener == nil || j.Listener.Attempt != j.Attempt.Number || !j.State.IsActive() {
		return nil
	}
	return j.Listener
}

// IsReady reports whether a job runs and has passed its readiness probe. That is its node's last word: state.Snapshot has
// the forms of IsReady, IsRoutable and Readiness that also know whether the node responds.
func (j *Job) IsReady() bool {
	l := j.CurrentListener()
	return l != nil && l.IsReady && j.State == Running
}

// HostLabel returns the DNS label under which the gateway serves a user's service, given its name, or exposed job, given
// its ID. It ends with the UID, so that no origin ever serves the content of two users. A service's name begins with a letter.
func HostLabel(nameOrID string, uid uint32) string { return fmt.Sprintf("%s-%d", nameOrID, uid) }

// IsReplica reports whether the job belongs to a service.
func (q *Request) IsReplica() bool { return q.Endpoint != nil && q.Endpoint.Service != 0 }

// IsRoutable reports whether gateways may send new requests to a job.
func (j *Job) IsRoutable() bool { return j.IsReady() && j.RetiredAt == 0 }

// Readiness describes a job with an Endpoint in words that complete "job 12 is ...".
func (j *Job) Readiness() string {
	l := j.CurrentListener()
	switch {
	case j.RetiredAt != 0:
		return "retired: it " + j.RetiredFor
	case j.IsReady():
		return "ready"
	case j.State == Pending:
		return "pending"
	case j.State == Suspended:
		return "suspended"
	case j.State.HasEnded():
		return "no longer running"
	case l == nil || l.Problem == "":
		return "starting"
	case l.FirstReadyAt == 0:
		return "starting: " + l.Problem
	}
	return "not ready: " + l.Problem
}
