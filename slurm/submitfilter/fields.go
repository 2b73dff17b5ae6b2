package submitfilter

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	jobfield "muster/slurm/field"
	"muster/slurm/opt"
)

// field is a member of job_desc. Its values are nil, a string or a float64; argv and cron_job differ.
type field struct {
	name       string
	bits       int    // width of a number; 0 for a string
	isSigned   bool   // a number that does not wrap around
	unset      any    // the value in an update that does not name the field
	isReadOnly bool   // in Slurm too
	rival      string // the field that a write to this one clears
	isOwn      bool   // one of Muster's own options
	sizes      bool   // other counts may follow from it

	get     func(*Submission) any
	set     func(*Submission, any) error // nil if Muster does not support the field
	invalid api.Code                     // Slurm's error for a value that set rejects

	update string // its name in scontrol update; "" if it has none
	// parse and format convert from and to the value of an assignment, unless that is the plain string or number.
	parse  func(api.Pair, *job.Job) any
	format func(float64) string
}

// ownName resolves the second names of fields.
func ownName(name string) string {
	switch name {
	case "gres":
		return "tres_per_node"
	case "oversubscribe":
		return "shared"
	case "ntasks_per_gpu":
		return "ntasks_per_tres"
	case "pack_job_offset":
		return "het_job_offset"
	}
	return name
}

func lookupField(name string) *field {
	if i := slices.IndexFunc(fields, func(f *field) bool { return f.name == name }); i >= 0 {
		return fields[i]
	}
	return nil
}

// fields lists job_desc, except for the fields that call.get derives from the owner or from other fields.
var fields = slices.Concat(declaredFields(), []*field{
	text("admin_comment", "AdminComment", func(s *Submission) *string { return &s.Grants.AdminComment }),
	text("array_inx", "", func(s *Submission) *string { return &s.Array }),
	text("dependency", "Dependency", func(s *Submission) *string { return &s.Dependency }),
	fileName("std_err", "StdErr", func(s *Submission) *string { return &s.Request.Batch.Stderr }),
	fileName("std_in", "StdIn", func(s *Submission) *string { return &s.Request.Batch.Stdin }).withGet(getStdin),
	fileName("std_out", "StdOut", func(s *Submission) *string { return &s.Request.Batch.Stdout }),
	nodeList("exc_nodes", "ExcNodeList", func(s *Submission) *[]string { return &s.Request.Placement.Exclude }),
	nodeList("req_nodes", "ReqNodeList", func(s *Submission) *[]string { return &s.Request.Placement.Nodes }),
	{name: "partition", update: "Partition", get: getPartition, set: setPartition},
	{name: "script", get: func(s *Submission) any { return orNil(string(s.Script)) }, set: setScript},
	{name: "container", get: getContainer, set: setContainer},

	count("cpus_per_task", "CPUsPerTask", func(s *Submission) *uint16 { return &s.Request.Size.CPUsPerTask }).withSet(setCPUsPerTask),
	count("pn_min_cpus", "MinCPUsNode", func(s *Submission) *uint16 { return &s.Request.Size.MinCPUsPerNode }).withGet(getCPUsPerNode),
	count("num_tasks", "NumTasks", func(s *Submission) *uint32 { return &s.Request.Size.Tasks }).withGet(getTasks),
	count("req_switch", "Switches", func(s *Submission) *uint32 { return &s.Request.Placement.Switches }).withParse(numberBefore("@")),
	count("wait4switch", "wait-for-switch", func(s *Submission) *uint32 { return &s.Request.Placement.SwitchWait }),
	count("segment_size", "", func(s *Submission) *uint32 { return &s.Request.Placement.Segment }).narrowed(16, 0),
	nodeCount("min_nodes", func(s *Submission) *uint32 { return &s.Request.Size.MinNodes }).withGet(getMinNodes),
	nodeCount("max_nodes", func(s *Submission) *uint32 { return &s.Request.Size.MaxNodes }),
	minutes("time_limit", "TimeLimit", func(s *Submission) *job.Minutes { return &s.Request.Timing.Limit }),
	minutes("time_min", "TimeMin", func(s *Submission) *job.Minutes { return &s.Request.Timing.MinLimit }),
	memory("min_mem_per_cpu", "MinMemoryCPU", "min_mem_per_node", job.MemoryPerCPU),
	memory("min_mem_per_node", "MinMemoryNode", "min_mem_per_cpu", job.MemoryPerNode),
	{name: "min_cpus", bits: 32, unset: noVal, update: "NumCPUs", get: getMinCPUs, set: setMinCPUs, parse: numberBefore("-")},
	{name: "begin_time", bits: 64, unset: 0.0, update: "StartTime", get: getBegin, set: setBegin},
	{name: "bitflags", bits: 64, unset: 0.0, get: getFlags, set: setFlags, invalid: api.CodeNotSupported},
	{name: "mail_type", bits: 16, unset: noVal16, update: "MailType", get: getMailType, set: setMailType, parse: parseMailType, format: formatMailType},
	{name: "nice", bits: 32, unset: noVal, update: "Nice", get: getNice, set: setNice, parse: parseNice, format: formatNice},
	{name: "priority", bits: 32, unset: noVal, update: "Priority", get: getPriority, set: setPriority},
	{name: "reboot", bits: 16, unset: noVal16, update: "Reboot", get: getReboot, set: setReboot},
	{name: "requeue", bits: 16, unset: noVal16, update: "Requeue", get: getRequeue, set: setRequeue},
	{name: "shared", bits: 16, unset: noVal16, update: "OverSubscribe", get: getShared, set: setShared, invalid: api.CodeNotSupported},
	{name: "site_factor", bits: 32, isSigned: true, unset: noVal, update: "SiteFactor", get: constant(noVal), set: setSiteFactor},

	gresList("tres_per_job", "TresPerJob", func(g *job.GRESRequest) *gres.Spec { return &g.PerJob }).withGet(getPerJob),
	gresList("tres_per_socket", "TresPerSocket", func(g *job.GRESRequest) *gres.Spec { return &g.PerSocket }),
	option("tres_per_node", "TresPerNode", "gres", func(q *job.Request) string { return q.GRES.PerNodeText() }).withParse(parseTRES),
	option("tres_per_task", "TresPerTask", "tres-per-task", (*job.Request).PerTaskText).withParse(parseTRES),
	option("tres_bind", "TresBind", "tres-bind", func(q *job.Request) string { return q.GRES.BindText() }),
	{name: "tres_freq", update: "TresFreq", get: func(s *Submission) any { return orNil(s.Request.GRES.Freq) }},
	{name: "cpus_per_tres", get: getCPUsPerGPU, set: setCPUsPerGPU, sizes: true, invalid: api.CodeGRES},
	{name: "mem_per_tres", get: getMemoryPerGPU, set: setMemoryPerGPU, sizes: true, invalid: api.CodeGRES},

	{name: "argc", isReadOnly: true, unset: 0.0, get: func(s *Submission) any { return float64(len(arguments(&s.Request))) }},
	{name: "argv", isReadOnly: true, get: getArgv},
	{name: "cron_job", isReadOnly: true, unset: false, get: func(s *Submission) any { return s.Request.Cron.Spec != "" }},
	{name: "het_job_offset", isReadOnly: true, unset: noVal, get: func(s *Submission) any { return float64(s.Offset) }},
	{name: "immediate", bits: 16, unset: 0.0, get: func(s *Submission) any { return number(s.Immediate) }},

	absent("boards_per_node", 16, 0.0).readOnly(), absent("sockets_per_board", 16, 0.0).readOnly(),
	absent("ntasks_per_board", 16, 0.0).readOnly(), absent("spank_job_env_size", 32, 0.0).readOnly(),
	absent("acctg_freq", 0, nil), absent("batch_features", 0, nil), absent("burst_buffer", 0, nil),
	absent("mcs_label", 0, nil), absent("selinux_context", 0, nil),
	absent("core_spec", 16, nil), absent("thread_spec", 16, nil), absent("max_cpus", 32, noVal),
	absent("cpu_freq_min", 32, noVal), absent("cpu_freq_max", 32, noVal), absent("cpu_freq_gov", 32, noVal),
	absent("delay_boot", 32, noVal), {name: "end_time", bits: 64, unset: 0.0, update: "EndTime", get: constant(0.0)},
})

func declaredFields() (list []*field) {
	for i := range jobfield.All {
		d := &jobfield.All[i]
		var f *field
		switch at := d.Value.(type) {
		case jobfield.Text:
			f = text(d.Lua, d.Update, inRequest(at))
		case jobfield.Count:
			f = count(d.Lua, d.Update, inRequest(at))
		case jobfield.Megabytes:
			f = count(d.Lua, d.Update, inRequest(at)).withParse(parseSize(noVal))
		case jobfield.Flag:
			f = flag(d.Lua, d.Update, inRequest(at))
		case jobfield.Number:
			f = declaredNumber(d, at)
		case jobfield.Signal, jobfield.Formatted:
			f = declaredString(d)
		}
		if d.Lua != "" {
			f.isOwn = d.Option.Extension
			f.isReadOnly = d.LuaFixed
			list = append(list, f)
		}
	}
	return list
}

// declaredNumber returns a field for a count or a number of seconds. If unset it is nil, which it always is under Slurm.
func declaredNumber(d *jobfield.Field, kind jobfield.Number) *field {
	f := &field{name: d.Lua, update: d.Update, bits: 64}
	f.format = func(n float64) string { return kind.Format(int64(n)) }
	f.get = func(s *Submission) any {
		if n, isSet := kind.Get(&s.Request); isSet {
			return float64(n)
		}
		return nil
	}
	f.set = func(s *Submission, value any) error {
		if n, isSet := value.(float64); isSet {
			return slurm.SetField(&s.Request, d, f.format(n))
		}
		return slurm.SetField(&s.Request, d, "")
	}
	if kind.Optional != nil {
		return f.withParse(parseDeclared(d, f.get, noVal))
	}
	return f.withParse(parseDeclared(d, f.get, 0.0))
}

// declaredString returns a field that has the syntax of its option.
func declaredString(d *jobfield.Field) *field {
	get := func(s *Submission) any { return orNil(slurm.FormatField(&s.Request, d)) }
	return &field{name: d.Lua, update: d.Update, get: get, parse: parseDeclared(d, get, ""),
		set: func(s *Submission, value any) error { return slurm.SetField(&s.Request, d, asText(value)) }}
}

// parseDeclared returns a parser that shows an assignment as get would show it in a submission, so that no other
// spelling gets past a script. An assignment that unsets the field reads as removed.
func parseDeclared(d *jobfield.Field, get func(*Submission) any, removed any) func(api.Pair, *job.Job) any {
	return func(p api.Pair, j *job.Job) any {
		var s Submission
		if slurm.SetField(&s.Request, d, p.Value) != nil {
			return nil // the update rejects it later
		}
		s.Request.Batch.WorkDir = j.Request.Batch.WorkDir
		opt.ResolveStaging(&s.Request)
		return cmp.Or(get(&s), removed)
	}
}

func inRequest[T any](at func(*job.Request) *T) func(*Submission) *T {
	return func(s *Submission) *T { return at(&s.Request) }
}

func (f *field) withGet(get func(*Submission) any) *field {
	f.get = get
	return f
}

func (f *field) withSet(set func(*Submission, any) error) *field {
	f.set = set
	return f
}

func (f *field) withParse(parse func(api.Pair, *job.Job) any) *field {
	f.parse = parse
	return f
}

func (f *field) readOnly() *field {
	f.isReadOnly = true
	return f
}

// narrowed gives a count a smaller width in job_desc than it has in the request.
func (f *field) narrowed(bits int, unset float64) *field {
	f.bits = bits
	f.unset = unset
	return f
}

func orNil(text string) any {
	if text == "" {
		return nil
	}
	return text
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// asText returns the value of a string field.
func asText(value any) string {
	text, _ := value.(string)
	return text
}

func constant(value any) func(*Submission) any { return func(*Submission) any { return value } }

// absent returns a field for a feature that Muster lacks.
func absent(name string, bits int, unset any) *field {
	return &field{name: name, bits: bits, unset: unset, get: constant(unset)}
}

func text(name, update string, at func(*Submission) *string) *field {
	return &field{name: name, update: update,
		get: func(s *Submission) any { return orNil(*at(s)) },
		set: func(s *Submission, value any) error {
			*at(s) = asText(value)
			return nil
		}}
}

// count returns a field for a number that is 0 in the request if it is unset.
func count[T ~uint16 | ~uint32 | ~uint64](name, update string, at func(*Submission) *T) *field {
	f := &field{name: name, update: update, bits: 32, unset: noVal, sizes: true}
	if uint64(^T(0)) == 1<<16-1 {
		f.narrowed(16, noVal16)
	}
	f.get = func(s *Submission) any {
		if *at(s) == 0 {
			return f.unset
		}
		return float64(*at(s))
	}
	f.set = func(s *Submission, value any) error {
		*at(s) = 0
		if value != f.unset && (f.bits != 16 || value != noVal16) {
			*at(s) = T(value.(float64))
		}
		return nil
	}
	return f
}

// numberBefore returns a parser for an assignment whose number may be followed by separator and a second value.
func numberBefore(separator string) func(api.Pair, *job.Job) any {
	return func(p api.Pair, _ *job.Job) any {
		first, _, _ := strings.Cut(p.Value, separator)
		return parseNumber(first, noVal)
	}
}

func parseSize(unset any) func(api.Pair, *job.Job) any {
	return func(p api.Pair, _ *job.Job) any {
		if mb, err := slurm.ParseMegabytes(p.Value); err == nil {
			return float64(mb)
		}
		return unset
	}
}

// parseTRES adds the gres/ that an update may leave out, because scripts search for it.
func parseTRES(p api.Pair, _ *job.Job) any {
	return strings.Join(opt.QualifyTRES(withSlashes(p.Value)), ",")
}

func nodeCount(name string, at func(*Submission) *uint32) *field {
	f := count(name, "NumNodes", at)
	set := f.set
	f.set = func(s *Submission, value any) error {
		s.Request.Size.NodeCounts = nil
		return set(s, value)
	}
	f.parse = func(p api.Pair, _ *job.Job) any {
		c, err := slurm.ParseNodeCount(p.Value)
		if err != nil {
			return noVal
		}
		return f.get(&Submission{SubmitJob: api.SubmitJob{Request: job.Request{Size: job.Size{MinNodes: c.Min, MaxNodes: c.Max}}}})
	}
	return f
}

func minutes(name, update string, at func(*Submission) *job.Minutes) *field {
	f := count(name, update, at)
	f.sizes = false
	f.parse = func(p api.Pair, j *job.Job) any {
		limit, err := slurm.ParseTimeLimit(p.Value)
		current := float64(cmp.Or(j.Request.Timing.Limit, job.Unlimited))
		switch {
		case err != nil:
			return noVal
		case p.Op == "+": // Slurm's scontrol resolves these before it sends the update
			return min(current+float64(limit), infinite)
		case p.Op == "-":
			return max(current-float64(limit), 0)
		}
		return float64(limit)
	}
	f.format = func(n float64) string {
		if n == infinite {
			return "UNLIMITED"
		}
		return strconv.Itoa(int(n))
	}
	return f
}

func memory(name, update, rival string, per job.MemoryUnit) *field {
	return &field{name: name, update: update, rival: rival, bits: 64,
		get: func(s *Submission) any {
			if s.Request.Memory.Per != per {
				return nil
			}
			return float64(s.Request.Memory.MB)
		},
		set: func(s *Submission, value any) error {
			if mb, ok := value.(float64); ok {
				s.Request.Memory = job.Memory{Per: per, MB: uint64(mb)}
			} else if s.Request.Memory.Per == per {
				s.Request.Memory = job.Memory{}
			}
			return nil
		},
		parse: parseSize(nil)}
}

func nodeList(name, update string, at func(*Submission) *[]string) *field {
	return &field{name: name, update: update, invalid: api.CodeNodeName,
		get: func(s *Submission) any { return orNil(hostlist.Compress(*at(s))) },
		set: func(s *Submission, value any) (err error) {
			*at(s) = nil
			if value != nil {
				*at(s), err = hostlist.Expand(asText(value))
			}
			return err
		}}
}

// parseGRES also accepts the prefix gres: of Slurm before 23.11, which older scripts write.
func parseGRES(value any) (gres.Spec, error) {
	return gres.ParseSpec(strings.ReplaceAll(withSlashes(value), "=", ":"))
}

func withSlashes(value any) string { return strings.ReplaceAll(asText(value), "gres:", "gres/") }

func gresList(name, update string, at func(*job.GRESRequest) *gres.Spec) *field {
	return &field{name: name, update: update, sizes: true, invalid: api.CodeGRES, parse: parseTRES,
		get: func(s *Submission) any { return orNil(job.FormatTRES(*at(&s.Request.GRES), ":")) },
		set: func(s *Submission, value any) (err error) {
			g := &s.Request.GRES
			g.Implied = g.Implied && at(g) != &g.PerJob
			*at(g), err = parseGRES(value)
			return err
		}}
}

// option returns a field that is parsed like the named option of sbatch.
func option(name, update, long string, get func(*job.Request) string) *field {
	return &field{name: name, update: update, sizes: true, invalid: api.CodeGRES,
		get: func(s *Submission) any { return orNil(get(&s.Request)) },
		set: func(s *Submission, value any) error { return opt.Set(&s.Request, long, withSlashes(value)) }}
}

// fileName returns a field for a file of a batch job, which Slurm's sbatch makes absolute.
func fileName(name, update string, at func(*Submission) *string) *field {
	return text(name, update, at).withGet(func(s *Submission) any { return inWorkDir(s, *at(s)) })
}

func inWorkDir(s *Submission, name string) any {
	if name == "" || name[0] == '/' {
		return orNil(name)
	}
	return s.Request.Batch.WorkDir + "/" + name
}

func getStdin(s *Submission) any {
	if s.Request.Batch.Stdin == "" && len(s.Script) > 0 {
		return "/dev/null"
	}
	return inWorkDir(s, s.Request.Batch.Stdin)
}

// getTasks derives the task count from a fixed node count, as Slurm's commands do: sbatch only for a job with per-task resources.
func getTasks(s *Submission) any {
	size := &s.Request.Size
	isDerived := len(s.Script) == 0 || s.Request.PerTaskText() != ""
	if size.Tasks == 0 && isDerived && (size.MaxNodes == 0 || size.MaxNodes == size.MinNodes) {
		return cmp.Or(float64(size.MinNodes)*float64(size.TasksPerNode), noVal)
	}
	return cmp.Or(float64(size.Tasks), noVal)
}

func getCPUsPerNode(s *Submission) any {
	return cmp.Or(float64(max(s.Request.Size.MinCPUsPerNode, s.Request.Size.CPUsPerTask)), noVal16)
}

func getPartition(s *Submission) any { return orNil(strings.Join(s.Request.Partitions, ",")) }

func setPartition(s *Submission, value any) error {
	s.Request.Partitions = strings.FieldsFunc(asText(value), func(r rune) bool { return r == ',' })
	return nil
}

func setScript(s *Submission, value any) error {
	if len(s.Script) == 0 {
		return errors.New("only a batch job has a script")
	}
	s.Script = []byte(asText(value))
	return nil
}

// getContainer also shows --container-image, which Slurm's scripts cannot see.
func getContainer(s *Submission) any { return orNil(s.Request.Container.Source()) }

func setContainer(s *Submission, value any) error {
	switch old := s.Request.Container; {
	case value == nil:
		s.Request.Container = nil
	case old != nil && old.Image != "":
		changed := *old
		changed.Image = asText(value)
		s.Request.Container = &changed
	default:
		s.Request.Container = &job.Container{Bundle: asText(value)}
	}
	return nil
}

func setCPUsPerTask(s *Submission, value any) error {
	if value == noVal16 {
		value = 0.0
	}
	opt.ReplaceCPUsPerTask(&s.Request, uint16(value.(float64)))
	return nil
}

// getMinNodes derives the node count as slurm_opt_create_job_desc does.
func getMinNodes(s *Submission) any {
	switch size := &s.Request.Size; {
	case size.MinNodes > 0:
		return float64(size.MinNodes)
	case size.Tasks > 0 && size.TasksPerNode > 0:
		return float64((size.Tasks-1)/uint32(size.TasksPerNode) + 1)
	}
	return noVal
}

func getMinCPUs(s *Submission) any { return float64(s.Request.Size.LeastCPUs()) }

func setMinCPUs(s *Submission, value any) error {
	if value != noVal {
		s.Grants.MinCPUs = uint32(min(value.(float64), 1<<31))
	}
	return nil
}

func getBegin(s *Submission) any { return seconds(s.Request.Timing.Begin) }

func seconds(t job.Time) float64 { return float64(t / 1000) }

func setBegin(s *Submission, value any) error {
	s.Request.Timing.Begin = job.Time(min(max(value.(float64), 0), 1<<41)) * 1000
	return nil
}

func getFlags(s *Submission) any {
	q := &s.Request
	var flags uint64
	for bit, isSet := range map[uint64]bool{
		killInvalidDep: q.KillOnInvalidDep == job.Yes, noKillInvalidDep: q.KillOnInvalidDep == job.No,
		enforceBind: strings.Contains(q.GRES.Flags, "enforce-binding"), disableBind: strings.Contains(q.GRES.Flags, "disable-binding"),
		multipleTasksPerSharing: strings.Contains(q.GRES.Flags, "multiple-tasks"), spreadJob: q.Placement.Spread,
		useMinNodes: q.Placement.UseMinNodes, spreadSegments: q.Placement.SpreadSegments,
		consolidateSegments: q.Placement.ConsolidateSegments, expeditedRequeue: q.Expedite,
		tasksSet: q.Size.Tasks > 0, cpusSet: q.Size.CPUsPerTask > 0, cronJob: q.Cron.Spec != "",
		defaultAccount: q.Account == "", defaultPartition: len(q.Partitions) == 0, defaultQOS: q.QOS == "", defaultWCKey: q.WCKey == "",
	} {
		if isSet {
			flags |= bit
		}
	}
	return float64(flags)
}

func setFlags(s *Submission, value any) error {
	const supported = killInvalidDep | noKillInvalidDep | enforceBind | disableBind | multipleTasksPerSharing | spreadJob |
		useMinNodes | spreadSegments | consolidateSegments | expeditedRequeue | tasksSet | cpusSet | cronJob | stepManager |
		defaultAccount | defaultPartition | defaultQOS | defaultWCKey
	flags := uint64(value.(float64))
	if other := flags &^ supported; other != 0 {
		return fmt.Errorf("the flags %#x are not supported", other)
	}
	q := &s.Request
	q.Placement.Spread = flags&spreadJob != 0
	q.Placement.UseMinNodes = flags&useMinNodes != 0
	q.Placement.SpreadSegments = flags&spreadSegments != 0
	q.Placement.ConsolidateSegments = flags&consolidateSegments != 0
	q.Expedite = flags&expeditedRequeue != 0
	switch {
	case flags&killInvalidDep != 0:
		q.KillOnInvalidDep = job.Yes
	case flags&noKillInvalidDep != 0:
		q.KillOnInvalidDep = job.No
	default:
		q.KillOnInvalidDep = job.Default
	}
	words := slices.DeleteFunc(strings.Split(q.GRES.Flags, ","), func(word string) bool { return word == "" || strings.HasSuffix(word, "-binding") })
	if flags&enforceBind != 0 {
		words = append(words, "enforce-binding")
	}
	if flags&disableBind != 0 {
		words = append(words, "disable-binding")
	}
	return opt.Set(q, "gres-flags", strings.Join(words, ","))
}

// isOn reports whether a 16-bit switch is set and not 0.
func isOn(value any) bool { return value != 0.0 && value != noVal16 }

func flag(name, update string, at func(*Submission) *bool) *field {
	return &field{name: name, update: update, bits: 16, unset: noVal16,
		get: func(s *Submission) any { return number(*at(s)) },
		set: func(s *Submission, value any) error {
			*at(s) = isOn(value)
			return nil
		}}
}

// Slurm's mail bits are in the order of job.MailBegin and the following, except that INVALID_DEPEND is last.
func toSlurmMail(types uint32) float64 { return float64(types>>1 | types&job.MailInvalidDepend<<10) }

func fromSlurmMail(n float64) uint32 { return uint32(n)&0x3ff<<1 | uint32(n)>>10&1 }

func getMailType(s *Submission) any { return toSlurmMail(s.Request.Mail.Types) }

func setMailType(s *Submission, value any) error {
	s.Request.Mail.Types = 0
	if value != noVal16 {
		s.Request.Mail.Types = fromSlurmMail(value.(float64))
	}
	return nil
}

func parseMailType(p api.Pair, _ *job.Job) any {
	types, err := slurm.ParseMailTypes(p.Value)
	if err != nil {
		return noVal16
	}
	return toSlurmMail(types)
}

func formatMailType(n float64) string { return cmp.Or(slurm.FormatMailTypes(fromSlurmMail(n)), "NONE") }

func getNice(s *Submission) any {
	if s.Request.Nice == 0 {
		return noVal
	}
	return niceOffset + float64(s.Request.Nice)
}

func setNice(s *Submission, value any) error {
	s.Grants.Nice = true
	s.Request.Nice = 0
	if value != noVal {
		s.Request.Nice = int32(value.(float64) - niceOffset)
	}
	return nil
}

func parseNice(p api.Pair, _ *job.Job) any {
	if n, ok := parseNumber(cmp.Or(p.Value, "100"), nil).(float64); ok {
		return niceOffset + n
	}
	return noVal
}

func formatNice(n float64) string { return strconv.Itoa(int(n - niceOffset)) }

func getPriority(s *Submission) any {
	switch {
	case s.Hold:
		return 0.0
	case s.HasPriority:
		return float64(s.Priority)
	}
	return noVal
}

func setPriority(s *Submission, value any) error {
	n := value.(float64)
	s.Grants.Priority = true
	s.Hold = n == 0
	s.HasPriority = n > 0 && n < noVal
	s.Priority = uint32(n)
	return nil
}

func getReboot(s *Submission) any {
	if s.Request.Reboot {
		return 1.0
	}
	return noVal16
}

func setReboot(s *Submission, value any) error {
	s.Grants.Reboot = true
	s.Request.Reboot = isOn(value)
	return nil
}

func getRequeue(s *Submission) any {
	if s.Requeue == job.Default || len(s.Script) == 0 {
		return noVal16
	}
	return number(s.Requeue == job.Yes)
}

func setRequeue(s *Submission, value any) error {
	switch {
	case len(s.Script) == 0: // as in Slurm, only batch jobs are ever requeued
	case value == noVal16:
		s.Requeue = job.Default
	case isOn(value):
		s.Requeue = job.Yes
	default:
		s.Requeue = job.No
	}
	return nil
}

// sharingModes is indexed by Slurm's JOB_SHARED constants.
var sharingModes = []job.Sharing{job.Exclusive, job.Oversubscribe, job.ExclusiveUser, job.ExclusiveMCS, job.ExclusiveTopo}

func getShared(s *Submission) any {
	if i := slices.Index(sharingModes, s.Request.Placement.Sharing); i >= 0 {
		return float64(i)
	}
	return noVal16
}

func setShared(s *Submission, value any) error {
	switch i := int(value.(float64)); {
	case value == noVal16:
		s.Request.Placement.Sharing = job.ShareDefault
	case i < len(sharingModes):
		s.Request.Placement.Sharing = sharingModes[i]
	default:
		return errors.New("there is no such mode")
	}
	return nil
}

func setSiteFactor(s *Submission, value any) error {
	s.Grants.SiteFactor = int32(min(max(value.(float64), 3-niceOffset), niceOffset-3))
	return nil
}

func getPerJob(s *Submission) any {
	isImplied := func(item gres.Item) bool { return s.Request.GRES.Implied && item.Name == gres.GPU }
	return orNil(job.FormatTRES(slices.DeleteFunc(slices.Clone(s.Request.GRES.PerJob), isImplied), ":"))
}

// perGPU formats an amount for each GPU, and parsePerGPU reads one. 0 stands for nil.
func perGPU(n uint64) any {
	if n == 0 {
		return nil
	}
	return "gres/gpu:" + strconv.FormatUint(n, 10)
}

func parsePerGPU(value any, limit uint64) (uint64, error) {
	spec, err := parseGRES(value)
	if err != nil || len(spec) == 0 {
		return 0, err
	}
	if len(spec) > 1 || spec[0].Name != gres.GPU || spec[0].Count > limit {
		return 0, errors.New("want gres/gpu:COUNT")
	}
	return spec[0].Count, nil
}

func getCPUsPerGPU(s *Submission) any { return perGPU(uint64(s.Request.GRES.CPUsPerGPU)) }

func setCPUsPerGPU(s *Submission, value any) error {
	n, err := parsePerGPU(value, 1<<16-3)
	s.Request.GRES.CPUsPerGPU = uint16(n)
	return err
}

func getMemoryPerGPU(s *Submission) any {
	if s.Request.Memory.Per != job.MemoryPerGPU {
		return nil
	}
	return perGPU(s.Request.Memory.MB)
}

func setMemoryPerGPU(s *Submission, value any) error {
	mb, err := parsePerGPU(value, 1<<40)
	if per := s.Request.Memory.Per; per == job.MemoryUnset || per == job.MemoryPerGPU { // as in Slurm, the other units win
		s.Request.Memory = job.Memory{Per: job.MemoryPerGPU, MB: mb}.Normalized()
	}
	return err
}

// arguments returns the script or command of a job with its arguments.
func arguments(q *job.Request) []string {
	if q.Batch.Command == "" {
		return nil
	}
	return append([]string{q.Batch.Command}, q.Batch.Args...)
}

func getArgv(s *Submission) any {
	if s.Request.Batch.Command == "" {
		return nil
	}
	return listFrom(0, arguments(&s.Request))
}

// listFrom returns items as a table whose indices begin with first.
func listFrom(first int, items []string) table {
	t := table{}
	for i, item := range items {
		t[int64(first+i)] = item
	}
	return t
}
