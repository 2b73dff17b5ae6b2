package admit

import (
	"fmt"
	"math"
	"slices"

	"muster/api"
	"muster/api/slurm"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
)

// textPartitionLimits is Slurm's refusal of a request beyond a partition's
// limits where those are enforced at submission.
const textPartitionLimits = "Requested partition configuration not available now"

// textPartitionDown is said of a partition that takes jobs and starts none.
const textPartitionDown = "Partition in DOWN state"

// checkPartitions: every partition must exist, be open to the user and take new
// jobs; some partition must have nodes that could run the job when empty. A held
// job is not placed yet: it may be changed before it is released.
func (s *submission) checkPartitions(q *job.Request, account, qos string) error {
	if len(q.Partitions) == 0 {
		return &api.Error{Kind: api.ErrInvalid, Text: "No partition specified or system default partition",
			Hint: "name one with --partition, or mark one as default in the cluster file"}
	}
	who := s.asker(account, qos)
	var refusals []error
	q.Size.LikelyNodes = 0
	if !who.Waived.MinNodes {
		s.raiseNodes(q)
	}
	for _, name := range q.Partitions {
		p := s.snap.Partition(name)
		if p == nil {
			return api.Invalid("invalid partition specified: " + name + "\n" + slurm.TextPartition)
		}
		if !p.Accepts() {
			refusals = append(refusals, api.Invalid(slurm.TextPartitionDown))
			continue
		}
		if p.State == partition.PartitionDown && len(q.Partitions) == 1 {
			if s.atOnce {
				return api.Invalid(textPartitionDown)
			}
			s.notNow(textPartitionDown)
		}
		refused, err := s.permit(q, p, who)
		if err != nil {
			return err
		}
		if refused == nil && !s.held {
			var nodes int
			if nodes, refused = s.couldRun(q, p); q.Size.LikelyNodes == 0 {
				q.Size.LikelyNodes = uint32(nodes)
			}
		}
		if refused != nil {
			refusals = append(refusals, refused)
		}
	}
	if len(refusals) == len(q.Partitions) || len(refusals) > 0 && s.cluster.Policy.EnforcePartLimits == "ALL" {
		return refusals[0]
	}
	return nil
}

// raiseNodes gives a job as many nodes as its partition wants at least (MinNodes of
// slurm.conf(5)), unless it said that it takes no more than fewer. Of several partitions
// the lowest number counts: what each wants beyond that is seen to when it is looked at.
func (s *submission) raiseNodes(q *job.Request) {
	least := uint32(math.MaxUint32)
	for _, name := range q.Partitions {
		if p := s.snap.Partition(name); p != nil {
			least = min(least, p.MinNodes)
		}
	}
	if least != math.MaxUint32 && partition.TakesNodes(q, least) {
		q.Size.MinNodes = least
	}
}

// permit judges the partition's rules. The first result is a refusal by this
// partition alone, the error one of the whole job.
func (s *submission) permit(q *job.Request, p *partition.Partition, who *partition.Requester) (refused, err error) {
	reason, detail := p.Permit(q, who)
	enforce := s.cluster.Policy.EnforcePartLimits
	lenient := enforce == "" || enforce == "NO" // the job waits, and says why
	switch reason {
	case job.ReasonNone:
		return nil, nil
	case job.ReasonPartitionConfig:
		if p.AdmitsGroups(who) {
			break
		}
		if lenient {
			return nil, nil
		}
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextGroup, Hint: detail}, nil
	case job.ReasonAccountNotAllowed, job.ReasonQOSNotAllowed:
		if lenient {
			return nil, nil
		}
	case job.ReasonPartitionNodeLimit, job.ReasonPartitionTimeLimit:
		if lenient {
			if reason == job.ReasonPartitionNodeLimit {
				s.notNow(textPartitionLimits)
			}
			return nil, nil
		}
	}
	switch reason {
	case job.ReasonAccountNotAllowed:
		return nil, &api.Error{Kind: api.ErrDenied, Text: "Job's account not permitted to use this partition (" + detail + ")"}
	case job.ReasonQOSNotAllowed:
		return nil, &api.Error{Kind: api.ErrDenied, Text: "Job's QOS not permitted to use this partition (" + detail + ")"}
	case job.ReasonPartitionNodeLimit, job.ReasonPartitionTimeLimit:
		text := textPartitionLimits
		if reason == job.ReasonPartitionTimeLimit {
			text = slurm.TextTimeLimit
		}
		return &api.Error{Kind: api.ErrInvalid, Text: text, Hint: detail}, nil
	case job.ReasonReservation:
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: detail}, nil
	}
	return &api.Error{Kind: api.ErrDenied, Text: slurm.TextDenied, Hint: detail}, nil
}

// notNow tells who asks for an allocation and waits for it that the partition as it is
// will not give it. A batch job's owner is not there to read it.
func (s *submission) notNow(text string) {
	if s.r.Method == api.MethodAllocate && !slices.Contains(s.notes, text) {
		s.notes = append(s.notes, text)
	}
}

// couldRun tells whether the partition's nodes, all empty and up, could run the
// job, and how many it would take; 0 is not known. More nodes or tasks than the
// partition has are let in: the partition may grow, and the job says why it waits.
func (s *submission) couldRun(q *job.Request, p *partition.Partition) (nodes int, refused error) {
	need := placement.NewRequirements(q, p, &s.cluster.Policy)
	if need.MinNodes > len(p.Nodes) {
		s.notNow(textPartitionLimits)
		return 0, nil
	}
	hosts, missing := s.sample(q, p, need)
	if missing != "" && s.shaped(q, p) {
		return 0, s.tooMuch(need, nil, true)
	}
	if missing != "" && s.reserved(q) != nil {
		return 0, &api.Error{Kind: api.ErrInvalid, Text: "Problem using reservation\n" + slurm.TextNodeConfig, Hint: fmt.Sprintf("node %s is not one of reservation %s in partition %s", missing, q.Reservation, p.Name)}
	}
	if missing != "" {
		return 0, &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeConfig, Hint: fmt.Sprintf("node %s is not in partition %s", missing, p.Name)}
	}
	counted, refused := countedNodes(q, hosts)
	if refused != nil {
		return 0, refused
	}
	var placer placement.Placer
	if placed, _, ok := placer.Place(need, hosts); ok {
		return max(len(placed), counted), nil
	}
	if need.MaxNodes == 0 && need.Tasks > need.MinNodes {
		small := *need
		small.Tasks = need.MinNodes
		if _, _, ok := placer.Place(&small, hosts); ok {
			s.notNow(textPartitionLimits)
			return 0, nil
		}
	}
	return 0, s.tooMuch(need, hosts, len(hosts) == 0 && s.shaped(q, p))
}

// countedNodes is how many nodes the counts of --constraint ask for, each of
// which so many of the hosts must meet.
func countedNodes(q *job.Request, hosts []placement.Candidate) (nodes int, refused error) {
	f, err := partition.ParseFeatures(q.Place.Constraint)
	if err != nil {
		return 0, api.InvalidFor(slurm.TextFeature, err)
	}
	for i := range f.Groups {
		g := &f.Groups[i]
		have := 0
		for k := range hosts {
			if g.Expr.Matches(hosts[k].Host.Node.FeaturesOf()) {
				have++
			}
		}
		if have < g.Count {
			return 0, &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeConfig, Hint: fmt.Sprintf("of %d nodes wanted by --constraint=%s there are %d", g.Count, q.Place.Constraint, have)}
		}
		nodes += g.Count
	}
	return nodes, nil
}

// tooMuch says what of a request no node has.
func (s *submission) tooMuch(need *placement.Requirements, hosts []placement.Candidate, shapeless bool) error {
	var cpus int
	var memory int64
	for _, h := range hosts {
		cpus = max(cpus, h.Free.Cores*h.Host.Threads)
		memory = max(memory, h.Free.MemoryMB)
	}
	text := slurm.TextNodeConfig
	switch {
	case len(hosts) == 0 && shapeless:
		text = "Socket, core and/or thread specification can not be satisfied\n" + text
	case len(hosts) == 0:
	case int64(leastMemory(need)) > memory:
		text = "Memory specification can not be satisfied\n" + text
	case max(need.CPUsPerTask*max(need.PerNode, 1), need.MinCPUs) > cpus:
		text = "CPU count per node can not be satisfied\n" + text
	}
	return &api.Error{Kind: api.ErrInvalid, Text: text, Hint: oneTypeHint(need, hosts)}
}

// oneTypeHint explains the refusal of a job that would fit with GPUs of mixed types, as Slurm gives them.
func oneTypeHint(need *placement.Requirements, hosts []placement.Candidate) string {
	mixed := *need
	placer := placement.Placer{}
	mixed.MixTypes = true
	if _, _, fits := placer.Place(need, hosts); fits {
		return ""
	}
	if _, _, fits := placer.Place(&mixed, hosts); !fits {
		return ""
	}
	return "the GPUs of a job are of one type here (gres.one_type): ask for fewer, or name each type, as in --gres=gpu:a:1,gpu:b:2"
}

// leastMemory is the least that a node must have for the job, in MB.
func leastMemory(need *placement.Requirements) uint64 {
	switch need.Memory.Per {
	case job.MemoryPerNode:
		return need.Memory.MB
	case job.MemoryPerCPU:
		return need.Memory.MB * uint64(max(need.CPUsPerTask, 1))
	}
	return 0
}

// shaped tells whether the job asks for a shape that no node of a partition has.
func (s *submission) shaped(q *job.Request, p *partition.Partition) bool {
	bare := *q
	bare.Size.SocketsPerNode = 0
	bare.Size.CoresPerSocket = 0
	bare.Size.ThreadsPerCore = 0
	return slices.ContainsFunc(s.snap.Kinds(p), func(k placement.Kind) bool {
		return placement.Suits(&bare, k.Host) && !placement.Suits(q, k.Host)
	})
}

// sample is candidates with no more nodes of each kind than the job can have, besides those that
// it names: they tell as much as all, on clusters of any size.
func (s *submission) sample(q *job.Request, p *partition.Partition, need *placement.Requirements) (hosts []placement.Candidate, missing string) {
	features, err := partition.ParseFeatures(q.Place.Constraint)
	if err != nil || len(features.Groups) > 0 || need.Contiguous || s.reserved(q) != nil {
		return s.candidates(q, p) // it matters which nodes they are
	}
	suits := func(h *placement.Host) bool {
		return placement.Suits(q, h) && (q.Place.Constraint == "" || mayMatch(features, h.Node.FeaturesOf()))
	}
	add := func(h *placement.Host, required bool) {
		free := h.All()
		if most := int(p.MaxCPUsNode); most > 0 {
			free.Cores = min(free.Cores, most/h.Threads)
		}
		hosts = append(hosts, placement.Candidate{Host: h, Free: free, Place: len(hosts), Required: required})
	}
	apart := map[string]int{} // nodes that are named or excluded, by model
	picks := placement.PicksNodes(q)
	for name := range setof.List(q.Place.Exclude) {
		if h := s.hostIn(p, name); h != nil {
			apart[h.Model()]++
		}
	}
	added := map[string]bool{}
	for _, name := range q.Place.Nodes {
		switch h := s.hostIn(p, name); {
		case added[name]:
		case h != nil && suits(h):
			added[name] = true
			apart[h.Model()]++
			add(h, !picks)
		case !picks:
			return hosts, name
		}
	}
	if picks {
		return hosts, ""
	}
	most := need.MostNodes()
	for _, k := range s.snap.Kinds(p) {
		if suits(k.Host) {
			for range min(most, k.Count-apart[k.Host.Model()]) {
				add(k.Host, false)
			}
		}
	}
	return hosts, ""
}

// hostIn finds a node of a partition by name; nil if it is none.
func (s *submission) hostIn(p *partition.Partition, name string) *placement.Host {
	if n := s.snap.NodeNamed(name); n != nil && slices.Contains(p.Nodes, n.ID) {
		return placement.NewHost(n)
	}
	return nil
}

// candidates are the nodes of a partition that the request does not rule out, as
// if they were empty. missing is a node of --nodelist that is none of them.
func (s *submission) candidates(q *job.Request, p *partition.Partition) (hosts []placement.Candidate, missing string) {
	var features *partition.Features
	if q.Place.Constraint != "" {
		features, _ = partition.ParseFeatures(q.Place.Constraint) // was read before
	}
	found := make(map[string]bool)
	picks := placement.PicksNodes(q)
	excluded := setof.List(q.Place.Exclude)
	named := setof.List(q.Place.Nodes)
	var reserved map[job.NodeID]bool
	if r := s.reserved(q); r != nil {
		reserved = setof.List(r.Nodes)
	}
	for i, id := range p.Nodes {
		n := s.snap.Node(id)
		if n == nil || excluded[n.Name] || reserved != nil && !reserved[id] {
			continue
		}
		h := placement.NewHost(n)
		if !placement.Suits(q, h) || features != nil && !mayMatch(features, n.FeaturesOf()) {
			continue
		}
		required := named[n.Name]
		if picks && !required {
			continue
		}
		found[n.Name] = required
		hosts = append(hosts, placement.Candidate{Host: h, Free: h.All(), Place: i, Required: required && !picks})
	}
	for _, name := range q.Place.Nodes {
		if !picks && !found[name] {
			return hosts, name
		}
	}
	return hosts, ""
}

// beginSlack is by how many ms the clock by which somebody let a reservation begin "now"
// may be ahead of the cluster's.
const beginSlack = 30_000

// reserved is the reservation that holds the job to its nodes, nil if there is none. One
// that has not begun may get other nodes until then.
func (s *submission) reserved(q *job.Request) *partition.Reservation {
	if q.Reservation == "" {
		return nil
	}
	r := s.snap.Reservation(q.Reservation) // nil for a list of several
	if r == nil || !r.BindsNodes() || !r.Active(s.now+beginSlack) {
		return nil
	}
	return r
}

// nodeNames lists the names of chosen candidates.
func nodeNames(hosts []placement.Candidate, placed []placement.Placed) []string {
	var names []string
	for _, p := range placed {
		names = append(names, hosts[p.At].Host.Node.Name)
	}
	return names
}

// mayMatch tells whether a node could be one of those that meet a constraint.
func mayMatch(f *partition.Features, has []string) bool {
	if len(f.Groups) > 0 {
		return true // nodes outside the counted groups may have anything
	}
	for i := range f.Any {
		if f.Any[i].Matches(has) {
			return true
		}
	}
	return false
}
