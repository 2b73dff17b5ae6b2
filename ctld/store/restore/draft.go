package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/store/draft"
	"muster/gres"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// draftConverter converts the records in a backup of the draft (see package draft) to those of release 0.1.0, and leaves
// all others as they are. It takes out only the fields that it knows, and decodes the rest strictly.
type draftConverter struct {
	cluster settings.Cluster
	tables  map[string]*partition.Node // of cluster
	// hasDraftNodes and hasReleasedNodes tell the origin of the records that follow the nodes.
	hasDraftNodes, hasReleasedNodes bool
	unregistered                    []*partition.Node // joined hosts, which the draft kept out of all partitions
}

// converterFor returns the converter for the state in a backup of the given version, or nil if it needs none.
func converterFor(v version.Cluster) state.Converter {
	if v != draft.Version {
		return nil
	}
	return new(draftConverter)
}

// Field numbers of the draft.
const (
	clusterPower           = 210
	powerExclusionsChanged = 9
	nodeDynamic            = 200
	recordJob              = 1
	recordUsageOnly        = 4
	findingBefore          = 14
	findingAfter           = 15
)

// Cluster implements state.Converter. The [[node]] tables are read again, to learn which keys they omit. Whether
// scontrol has changed the power saving exclusions is dropped: that now follows from comparing them with the text.
func (c *draftConverter) Cluster(record []byte) ([]byte, error) {
	if draft.ClusterOrigin(record) != draft.OfDraft {
		err := wire.DecodeStrict(record, &c.cluster)
		c.tables = c.cluster.NodeTables()
		return record, err
	}
	record, err := editMessage(record, []protowire.Number{clusterPower}, func(power []byte) ([]byte, error) {
		return withoutFields(power, powerExclusionsChanged, powerExclusionsChanged)
	})
	if err := cmp.Or(err, wire.DecodeStrict(record, &c.cluster)); err != nil {
		return nil, err
	}
	file, err := conf.ParseAccepted("cluster file of the backup", []byte(c.cluster.Source), c.cluster.Defaults)
	if err != nil {
		return nil, err
	}
	parsed := file.Cluster.NodeTables()
	for i := range c.cluster.Nodes {
		n := &c.cluster.Nodes[i]
		if parsed[n.Name] == nil {
			return nil, fmt.Errorf("the cluster file of the backup has no valid table for node %s", n.Name)
		}
		n.Omitted = parsed[n.Name].Omitted
	}
	c.tables = c.cluster.NodeTables()
	return wire.Encode(nil, &c.cluster), nil
}

// draftDefinition is the part of the draft's partition.DynamicNode that a node now has in its Table or its Report.
type draftDefinition struct {
	isDefined  bool // false from the time a host joins until it registers
	parameters string
	features   []string
	weight     uint32
	gres       gres.Inventory
	address    []string
}

// Code implements wire.Message.
func (d *draftDefinition) Code(c *wire.Coder) {
	var kept partition.DynamicNode
	c.Uint64(1, &kept.TokenID)
	wire.Struct(c, 2, &kept.FeatureLimit)
	c.Bool(3, &d.isDefined)
	c.String(4, &d.parameters)
	wire.Texts(c, 5, &d.features)
	wire.Uint(c, 6, &d.weight)
	wire.Struct(c, 7, &d.gres)
	wire.Texts(c, 8, &d.address)
}

// spec returns the definition with the hardware that the draft has derived from it.
func (d *draftDefinition) spec(hardware partition.Hardware) partition.NodeSpec {
	s := partition.NodeSpec{Hardware: hardware, GRES: d.gres, Features: d.features, Weight: d.weight, Address: d.address}
	if hardware.MemSpecMB == 0 { // so that policy.mem_spec_percent applies
		s.Omitted = partition.KeyMemSpec
	}
	return s
}

// Node implements state.Converter. A node keeps its values, and gets the table and the report that they came from.
func (c *draftConverter) Node(record []byte) ([]byte, error) {
	origin := draft.NodeOrigin(record)
	c.hasReleasedNodes = c.hasReleasedNodes || origin == draft.OfRelease
	if origin != draft.OfDraft {
		return record, nil
	}
	c.hasDraftNodes = true
	var def draftDefinition
	record, err := editMessage(record, []protowire.Number{nodeDynamic}, func(dynamic []byte) ([]byte, error) {
		if err := wire.DecodeStrict(dynamic, &def); err != nil {
			return nil, err
		}
		return withoutFields(dynamic, 3, 8)
	})
	n := new(partition.Node)
	if err := cmp.Or(err, wire.DecodeStrict(record, n)); err != nil {
		return nil, err
	}
	if n.Reported.CPUs != 0 {
		n.Report = reportOf(n)
	}
	switch {
	case n.Dynamic == nil && c.tables[n.Name] == nil:
		return nil, fmt.Errorf("node %s is neither dynamic nor in the cluster file of the backup", n.Name)
	case n.Dynamic == nil:
		n.Table = c.tables[n.Name].AsSpec()
		if !n.Table.Has(partition.KeyTmpDisk) {
			n.Declared.TmpDiskMB = n.Reported.TmpDiskMB
		}
	case !n.DefinesItself():
		n.Table = new(def.spec(n.Declared))
	case n.AwaitsHardware():
		n.Weight = cmp.Or(n.Weight, 1)
		n.Address = append(n.Address, n.Name)
		n.Scratch = c.cluster.Scratch.Base
		c.unregistered = append(c.unregistered, n)
	case def.isDefined:
		n.Report = reportOf(n)
		n.Report.Claim = &partition.NodeClaim{Text: def.parameters, Spec: def.spec(n.Declared)}
	}
	return wire.Encode(nil, n), nil
}

// reportOf returns what a node of the draft has last reported, as far as its record shows.
func reportOf(n *partition.Node) *partition.NodeReport {
	report := &partition.NodeReport{Hardware: n.Reported, Address: n.Address}
	if inventory := n.FullGRES(); inventory.Detected {
		report.GRES = *inventory
	}
	if n.AddressOverride != "" {
		report.Address = slices.DeleteFunc(slices.Clone(n.Address), func(address string) bool { return address == n.AddressOverride })
	}
	return report
}

// Partition implements state.Converter. A host is now a member from the time it joins.
func (c *draftConverter) Partition(record []byte) ([]byte, error) {
	if len(c.unregistered) == 0 {
		return record, nil
	}
	var p partition.Partition
	if err := wire.DecodeStrict(record, &p); err != nil {
		return nil, err
	}
	selector, err := c.cluster.NodeSelector(p.NodeList)
	if err != nil {
		return nil, fmt.Errorf("partition %s: %w", p.Name, err)
	}
	for _, n := range c.unregistered {
		isMember := selector.Admits(n) || slices.Contains(selector.Names, n.Name)
		if isMember && !slices.Contains(p.Nodes, n.ID) {
			p.Nodes = append(p.Nodes, n.ID)
		}
	}
	return wire.Encode(nil, &p), nil
}

// Trust implements state.Converter. The draft had no secrets, so it did not mark the revoked hosts that these must not
// readmit. Nor did it record why it revoked a host, so that now goes for all that have not joined again.
func (c *draftConverter) Trust(record []byte) ([]byte, error) {
	if !c.hasDraftNodes || c.hasReleasedNodes {
		return record, nil
	}
	var t state.Trust
	if err := wire.DecodeStrict(record, &t); err != nil {
		return nil, err
	}
	for i := range t.Revocations {
		r := &t.Revocations[i]
		host := t.Host(r.Role, r.Name)
		hasJoinedAgain := host != nil && host.Certificate.Issued > r.Through
		r.RefusesSecret = r.RefusesSecret || r.Role != job.RoleUser && r.Through != 0 && !hasJoinedAgain
	}
	return wire.Encode(nil, &t), nil
}

// Job implements state.Converter.
func (c *draftConverter) Job(record []byte) ([]byte, error) {
	if c.hasReleasedNodes || draft.JobOrigin(record) != draft.OfDraft {
		return record, nil
	}
	return convertJob(record)
}

// decodeHistory decodes a history record of a backup of the given version.
func decodeHistory(v version.Cluster, record []byte) (_ accounting.Record, err error) {
	if v == draft.Version && draft.HistoryOrigin(record) == draft.OfDraft {
		for _, field := range []protowire.Number{recordJob, recordUsageOnly} {
			if record, err = editMessage(record, []protowire.Number{field}, convertJob); err != nil {
				return accounting.Record{}, err
			}
		}
	}
	return ledger.Decode(record)
}

// convertJob converts the findings of a job, and dates its allocation.
func convertJob(record []byte) ([]byte, error) {
	const attempt, postmortem = 8, 15
	record, err := editMessage(record, []protowire.Number{attempt, postmortem}, convertPostmortem)
	var j job.Job
	if err := cmp.Or(err, wire.DecodeStrict(record, &j)); err != nil {
		return nil, err
	}
	if j.Alloc != nil && !j.Imported {
		j.Alloc.AllocatedAt = cmp.Or(j.Alloc.AllocatedAt, j.Times.Start, j.Times.Submit)
	}
	return wire.Encode(nil, &j), nil
}

func convertPostmortem(record []byte) (_ []byte, err error) {
	const step, script, origin = 1, 2, 5 // of job.Postmortem
	const first = 9                      // of job.FailedStep
	const finding, other = 8, 11         // of job.Failure
	for _, failure := range [][]protowire.Number{{step, first}, {script}, {origin, first}} {
		for _, rest := range [][]protowire.Number{{finding}, {other, finding}} {
			if record, err = editMessage(record, slices.Concat(failure, rest), convertFinding); err != nil {
				return nil, err
			}
		}
	}
	return record, nil
}

// draftErrors holds the errors that a finding of the draft quoted from before and after its Line.
type draftErrors struct{ before, after string }

// Code implements wire.Message.
func (e *draftErrors) Code(c *wire.Coder) {
	c.String(findingBefore, &e.before)
	c.String(findingAfter, &e.after)
}

// convertFinding moves the errors around the message into the quoted output, unless that has them, and counts them.
func convertFinding(record []byte) ([]byte, error) {
	var around draftErrors
	if err := wire.Decode(record, &around); err != nil {
		return nil, err
	}
	record, err := withoutFields(record, findingBefore, findingAfter)
	var f job.Finding
	if err := cmp.Or(err, wire.DecodeStrict(record, &f)); err != nil {
		return nil, err
	}
	quote := func(lines *[]string, message string) {
		if message == "" {
			return
		}
		f.Errors++
		if !slices.ContainsFunc(f.Excerpt, func(line string) bool { return strings.Contains(line, message) }) {
			*lines = append(*lines, message)
		}
	}
	quote(&f.Context, around.before)
	quote(&f.Excerpt, f.Line)
	quote(&f.Excerpt, around.after)
	return wire.Encode(nil, &f), nil
}

// editMessage returns an encoded message in which edit has replaced the message at a path of field numbers, if it is present.
func editMessage(message []byte, path []protowire.Number, edit func([]byte) ([]byte, error)) ([]byte, error) {
	if len(path) == 0 {
		return edit(message)
	}
	return mapFields(message, func(number protowire.Number, kind protowire.Type, field []byte) ([]byte, error) {
		if number != path[0] || kind != protowire.BytesType {
			return field, nil
		}
		_, _, tagSize := protowire.ConsumeTag(field)
		inner, _ := protowire.ConsumeBytes(field[tagSize:])
		inner, err := editMessage(inner, path[1:], edit)
		return protowire.AppendBytes(protowire.AppendTag(nil, number, kind), inner), err
	})
}

// withoutFields returns an encoded message without the fields numbered first to last.
func withoutFields(message []byte, first, last protowire.Number) ([]byte, error) {
	return mapFields(message, func(number protowire.Number, _ protowire.Type, field []byte) ([]byte, error) {
		if first <= number && number <= last {
			return nil, nil
		}
		return field, nil
	})
}

// mapFields replaces each field of an encoded message, including its tag, with what f returns.
func mapFields(message []byte, f func(protowire.Number, protowire.Type, []byte) ([]byte, error)) (out []byte, _ error) {
	for len(message) > 0 {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return nil, fmt.Errorf("%w: %w", wire.ErrCorrupt, protowire.ParseError(size))
		}
		field, err := f(number, kind, message[:size])
		if err != nil {
			return nil, err
		}
		out = append(out, field...)
		message = message[size:]
	}
	return out, nil
}
