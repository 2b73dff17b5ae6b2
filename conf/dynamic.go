package conf

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/partition"
)

// Limits on the --conf option of a node's daemon, which comes from a host that is not fully trusted.
const (
	maxParameterBytes = 4096
	maxNodeFeatures   = 64
	maxNodeGRES       = 64 // entries of the Gres parameter
	// maxDevicePairs bounds the claimed devices times the detected ones, which the state machine has to match.
	maxDevicePairs = 128 * 128
	maxGRESBytes   = 128 // of an entry of the Gres parameter
)

// NodeParameter is a parameter of a NodeName line in slurm.conf(5), such as RealMemory=4000.
type NodeParameter struct {
	Name  string // in any case
	Value string
}

// nodeKeys maps the supported node parameters, in upper case, to the keys of a [[node]] table.
var nodeKeys = map[string]string{
	"NODENAME": "names", "NODEADDR": "addresses", "NODEHOSTNAME": hostNameKey, "PORT": "port",
	"CPUS": "cpus", "PROCS": "cpus", "BOARDS": "boards", "SOCKETS": "sockets", "SOCKETSPERBOARD": socketsPerBoardKey,
	"CORESPERSOCKET": "cores", "THREADSPERCORE": "threads", "CORESPECCOUNT": "core_spec", "RESTRICTEDCORESPERGPU": "restricted_cores_per_gpu",
	"REALMEMORY": "memory", "MEMSPECLIMIT": "mem_spec", "TMPDISK": "tmp_disk",
	"GRES": "gres", "FEATURE": "features", "FEATURES": "features", "WEIGHT": "weight", "STATE": "state", "REASON": "reason",
}

// Values of nodeKeys that nodeValues converts to other keys.
const (
	hostNameKey        = "host_name"
	socketsPerBoardKey = "sockets_per_board"
)

// NodeDefiner reads Slurm's node parameters with the rules and defaults of a cluster file's [[node]] tables.
// It is safe for concurrent use.
type NodeDefiner struct {
	schema schema
}

// NewNodeDefiner returns a NodeDefiner for the text of a file that the cluster has accepted.
func NewNodeDefiner(source string) (*NodeDefiner, error) {
	raw, err := decodeTOML("the active configuration", source)
	if err != nil {
		return nil, err
	}
	definer := new(NodeDefiner)
	new(decoder).decodeTable("", raw, &definer.schema)
	return definer, nil
}

// Create returns the nodes that scontrol create defines with the given parameters. As in slurm.conf,
// a node has one CPU and 1 MB of memory by default.
func (d *NodeDefiner) Create(params []NodeParameter) ([]partition.Node, error) {
	values, err := nodeValues(params)
	if err != nil {
		return nil, err
	}
	setDefault(values, "memory", 1)
	setDefault(values, "tmp_disk", 0)
	if values["cpus"] == nil {
		setDefault(values, "cores", 1)
	}
	return d.define(values)
}

// Claim returns what node n claims with text, the --conf option of its daemon, or nil for nothing. A node that claims
// no features gets all that its token lists. Features and weight decide which jobs a node gets, so Claim fails if the
// token does not allow them, unless the node's table overrides them anyway.
func (d *NodeDefiner) Claim(n *partition.Node, text string, detected *gres.Inventory) (*partition.NodeClaim, error) {
	values, err := parseNodeParameters(text)
	if err != nil {
		return nil, err
	}
	limit := partition.FeatureLimit{IsSet: true}
	if n.DefinesItself() {
		limit = n.Dynamic.FeatureLimit
	}
	if values["features"] == nil && len(limit.Allowed) > 0 {
		values["features"] = toValues(limit.Allowed)
	}
	if len(values) == 0 {
		return nil, nil
	}
	values["names"] = n.Name
	addDetectedGPUs(values, detected)
	nodes, err := d.define(values)
	if err != nil {
		return nil, err
	}
	def := &nodes[0]
	spec := def.AsSpec()
	if len(spec.GRES.Devices)*len(detected.Devices) > maxDevicePairs {
		return nil, errors.New("the node has too many devices for the Gres parameter; set gres in a [[node]] table")
	}
	if at := slices.IndexFunc(spec.Features, func(f string) bool { return !limit.Allows(f) }); at >= 0 {
		if !n.Table.Has(partition.KeyFeatures) {
			return nil, fmt.Errorf("the join token does not allow feature %s; set features in a [[node]] table", spec.Features[at])
		}
		spec.Omitted |= partition.KeyFeatures
	}
	if spec.Has(partition.KeyWeight) && !n.DefinesItself() {
		if !n.Table.Has(partition.KeyWeight) {
			return nil, errors.New("the join token does not allow Weight; set weight in a [[node]] table")
		}
		spec.Omitted |= partition.KeyWeight
	}
	return &partition.NodeClaim{
		Text: text, Spec: *spec, Down: def.State == partition.NodeDown, Drain: def.Flags&partition.NodeDrain != 0, Reason: def.Reason,
	}, nil
}

// CheckNodeParameters returns an error if text is not a valid --conf option for musterd noded. Checks
// that depend on the hardware or the cluster happen when the node registers.
func CheckNodeParameters(text string) error {
	values, err := parseNodeParameters(text)
	if err != nil {
		return err
	}
	var table nodeTable
	b := &builder{decoder: new(decoder)}
	b.decodeTable("node", values, &table)
	b.checkFeatures(table.Features)
	for _, item := range table.GRES {
		plain, _ := gres.CutNoConsume(item)
		if _, err := parseGRESItem(plain); err != nil {
			b.fail("node.gres", "gres: %v", err)
		}
	}
	return b.firstProblem()
}

// CheckFeatures returns an error unless a dynamic node may have all the features.
func CheckFeatures(features []string) error {
	b := &builder{decoder: new(decoder)}
	b.checkFeatures(features)
	return b.firstProblem()
}

// CheckNodeName returns an error unless name is a valid node name.
func CheckNodeName(name string) error {
	b := &builder{decoder: new(decoder)}
	b.checkName("", "node", name)
	return b.firstProblem()
}

func (b *builder) checkFeatures(features []string) {
	if len(features) > maxNodeFeatures {
		b.fail("node.features", "%d features; a dynamic node may have at most %d", len(features), maxNodeFeatures)
	}
	for _, feature := range features {
		b.checkFeature("node.features", feature)
	}
}

func (d *decoder) firstProblem() error {
	if len(d.problems) == 0 {
		return nil
	}
	return errors.New(d.problems[0].Text)
}

// define builds dynamic nodes from the values of a [[node]] table.
func (d *NodeDefiner) define(values map[string]any) ([]partition.Node, error) {
	var table nodeTable
	b := &builder{decoder: new(decoder), schema: &d.schema, definedAt: map[string]string{}}
	b.decodeTable("node", values, &table)
	b.checkFeatures(table.Features)
	if max(valueOr(table.Memory, 0), valueOr(table.TmpDisk, 0)) > partition.MaxReportedMB {
		b.fail("node.memory", "RealMemory and TmpDisk must not exceed %d MB", partition.MaxReportedMB)
	}
	if err := b.firstProblem(); err != nil {
		return nil, err
	}
	b.hasScratchNodes = slices.ContainsFunc(d.schema.Nodes, hasOwnScratch)
	b.addNodes("node", &table)
	if err := b.firstProblem(); err != nil {
		return nil, err
	}
	nodes := b.file.Cluster.Nodes
	for i := range nodes {
		n := &nodes[i]
		n.Dynamic = new(partition.DynamicNode)
		if n.Declared.CPUs != 0 { // as in slurm.conf, omitted sockets and threads are 1
			n.Omitted &^= partition.LayoutKeys
		}
	}
	return nodes, nil
}

// parameterPattern matches one word of a --conf option, in which a value may be quoted.
var parameterPattern = regexp.MustCompile(`[^\s=]+="[^"]*"|\S+`)

// parseNodeParameters converts the --conf option of a node's daemon to the values of a [[node]] table.
func parseNodeParameters(text string) (map[string]any, error) {
	if len(text) > maxParameterBytes {
		return nil, fmt.Errorf("the node parameters have %d bytes; the limit is %d", len(text), maxParameterBytes)
	}
	var params []NodeParameter
	for _, word := range parameterPattern.FindAllString(text, -1) {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, fmt.Errorf("%s: want NAME=VALUE, such as Feature=a,b", describe(word))
		}
		params = append(params, NodeParameter{Name: name, Value: strings.Trim(value, `"`)})
	}
	values, err := nodeValues(params)
	if err != nil {
		return nil, err
	}
	state, _ := values["state"].(string)
	gresEntries, _ := values["gres"].([]any)
	switch {
	case len(gresEntries) > maxNodeGRES:
		return nil, fmt.Errorf("the Gres parameter has %d entries; a dynamic node may have at most %d", len(gresEntries), maxNodeGRES)
	case slices.ContainsFunc(gresEntries, func(entry any) bool { return len(entry.(string)) > maxGRESBytes }):
		return nil, fmt.Errorf("an entry of the Gres parameter has more than %d bytes", maxGRESBytes)
	case values["names"] != nil:
		return nil, errors.New("NodeName is not allowed: the node's name is that of its certificate")
	case values["port"] != nil:
		return nil, errors.New("the Port parameter is not allowed: use --steps HOST:PORT")
	case !slices.Contains([]string{"", "UNKNOWN", "DOWN", "DRAIN"}, strings.ToUpper(state)):
		return nil, fmt.Errorf("invalid State %s: want DOWN or DRAIN", describe(state))
	}
	return values, nil
}

// nodeValues converts node parameters to the values of a [[node]] table.
func nodeValues(params []NodeParameter) (map[string]any, error) {
	values := map[string]any{}
	for _, p := range params {
		key := nodeKeys[strings.ToUpper(p.Name)]
		switch key {
		case "":
			return nil, unsupportedParameterError(p.Name)
		case "gres", "features":
			if key == "gres" && p.Value == "" {
				continue
			}
			earlier, _ := values[key].([]any)
			values[key] = append(earlier, toValues(strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' }))...)
		case "names", "addresses", hostNameKey, "state", "reason":
			values[key] = p.Value
		default:
			number, err := strconv.ParseUint(p.Value, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("%s=%s: want a number", p.Name, describe(p.Value))
			}
			values[key] = int64(number)
		}
	}
	if perBoard, ok := values[socketsPerBoardKey].(int64); ok {
		boards, _ := values["boards"].(int64)
		values["sockets"] = perBoard * max(boards, 1)
	}
	if hostName := values[hostNameKey]; hostName != nil && values["addresses"] == nil {
		values["addresses"] = hostName
	}
	delete(values, socketsPerBoardKey)
	delete(values, hostNameKey)
	return values, nil
}

func unsupportedParameterError(name string) error {
	if strings.EqualFold(name, "Topology") {
		return errors.New("node parameter Topology is not supported: list the node in a [[switch]] or [[block]] of cluster.toml, even before it exists")
	}
	return fmt.Errorf("node parameter %s is not supported; see docs/reference/hosts.md", describe(name))
}

// addDetectedGPUs adds the detected GPUs to values if values lists GRES but no GPUs. Without any
// GRES in values, the node gets all its detected devices when it registers.
func addDetectedGPUs(values map[string]any, detected *gres.Inventory) {
	listed, _ := values["gres"].([]any)
	isGPU := func(item any) bool { return strings.HasPrefix(item.(string)+":", "gpu:") }
	if len(listed) == 0 || slices.ContainsFunc(listed, isGPU) {
		return
	}
	var variables []string // of the vendors whose devices are listed under another name, such as npu
	for _, item := range listed {
		name, _, _ := strings.Cut(item.(string), ":")
		variables = append(variables, gres.VendorOfGRES(name).VisibleEnv())
	}
	for _, d := range detected.Devices {
		isListed := d.VisibleEnv != "" && slices.Contains(variables, d.VisibleEnv)
		if d.Name == gres.GPU && !isListed {
			listed = append(listed, strings.TrimSuffix("gpu:"+d.Type, ":")+":1")
		}
	}
	values["gres"] = listed
}

func setDefault(values map[string]any, key string, number uint64) {
	if values[key] == nil {
		values[key] = int64(number)
	}
}

func toValues(words []string) []any {
	values := make([]any, len(words))
	for i, word := range words {
		values[i] = word
	}
	return values
}
