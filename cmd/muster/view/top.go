package view

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/internal/english"
	"muster/internal/table"
)

// Top is one display of muster top.
type Top v1.Telemetry

// NewTop builds the selected tables; see convert.Telemetry.
func NewTop(r *api.TopReply, tables convert.TelemetryTables, onlyIdle bool) *Top {
	return (*Top)(convert.Telemetry(r, tables, onlyIdle))
}

// notMeasured stands for a value that was not measured.
const notMeasured = "-"

// section is a header and its rows.
type section struct {
	noun   string // the subject of a row, such as "node"
	keys   int    // the columns that identify a row
	header []string
	rows   [][]string
}

// insertActivity inserts, before column at, the columns of activity that any row has measured. activity returns that
// of a row.
func (t *section) insertActivity(at int, activity func(row int) *v1.GPUActivity) {
	for column, header := range []string{"SM", "OCC", "TENSOR", "PCIE_RX/TX", "LINK_RX/TX"} {
		var cells []string
		for i := range t.rows {
			cells = append(cells, activityCells(activity(i))[column])
		}
		if !slices.ContainsFunc(cells, func(cell string) bool { return cell != notMeasured }) {
			continue
		}
		t.header = slices.Insert(t.header, at, header)
		for i := range t.rows {
			t.rows[i] = slices.Insert(t.rows[i], at, cells[i])
		}
		at++
	}
}

func activityCells(a *v1.GPUActivity) []string {
	rates := func(received, sent *v1.Bytes) string {
		if received == nil && sent == nil {
			return notMeasured
		}
		return formatSize(received) + "/" + formatSize(sent)
	}
	return []string{
		formatNumber(a.SM, "%"), formatNumber(a.Occupancy, "%"), formatNumber(a.Tensor, "%"),
		rates(a.PCIeReceived, a.PCIeSent), rates(a.LinkReceived, a.LinkSent),
	}
}

// WriteText writes the summary and the tables that have rows. width is as for table.Format. If maxLines is
// positive, it shortens the tables to fit that many lines, and notes how many rows are omitted.
func (v *Top) WriteText(w io.Writer, width, maxLines int) error {
	var summary strings.Builder
	v.writeSummary(&summary)
	tables := slices.DeleteFunc([]*section{v.nodeTable(), v.jobTable(), v.gpuTable()}, func(t *section) bool { return len(t.rows) == 0 })
	if maxLines <= 0 {
		_, err := io.WriteString(w, summary.String()+formatTables(tables, width))
		return err
	}
	// On a narrow terminal, a row takes more than one line.
	room := maxLines - strings.Count(summary.String(), "\n")
	text := formatTables(shorten(tables, room), width)
	for lines := room - 1; lines > 0 && strings.Count(text, "\n") > room; lines-- {
		text = formatTables(shorten(tables, lines), width)
	}
	_, err := io.WriteString(w, summary.String()+text)
	return err
}

func formatTables(tables []*section, width int) string {
	var out strings.Builder
	for _, t := range tables {
		var text strings.Builder
		for _, row := range slices.Concat([][]string{t.header}, t.rows) {
			fmt.Fprintln(&text, strings.Join(row, "\t"))
		}
		out.WriteString("\n" + table.Format(text.String(), width, t.keys))
	}
	return out.String()
}

// shorten divides lines equally among the tables; a short table leaves its remainder to the others.
func shorten(whole []*section, lines int) []*section {
	const overhead = 2 // a blank line and the header
	var tables []*section
	for _, t := range whole {
		tables = append(tables, new(*t))
	}
	bySize := slices.SortedFunc(slices.Values(tables), func(a, b *section) int { return cmp.Compare(len(a.rows), len(b.rows)) })
	for i, t := range bySize {
		room := max(1, lines/(len(bySize)-i)-overhead)
		if len(t.rows) > room {
			omitted := len(t.rows) - room + 1
			t.rows = append(slices.Clip(t.rows[:room-1]), []string{fmt.Sprintf("(%d more %ss; use --once to list all)", omitted, t.noun)})
		}
		lines -= len(t.rows) + overhead
	}
	return tables
}

func (v *Top) writeSummary(w io.Writer) {
	fmt.Fprintf(w, "%s at %s", v.Cluster, v.Time.Local().Format(time.TimeOnly))
	s := v.Summary
	if s != nil {
		fmt.Fprintf(w, ": %s, %s", english.Count(s.NodeCount, "node"), english.Count(s.JobCount, "running job"))
		if s.OffNodeCount > 0 {
			fmt.Fprintf(w, ", %s powered off", english.Count(s.OffNodeCount, "node"))
		}
		if silent := s.NodeCount - s.ReportingNodeCount - s.OffNodeCount; silent > 0 {
			fmt.Fprintf(w, ", %s not reporting", english.Count(silent, "node"))
		}
	}
	fmt.Fprintln(w)
	if s != nil && s.TotalGPUs > 0 {
		fmt.Fprintf(w, "GPUs: %d of %d allocated", s.GPUs.Allocated, s.TotalGPUs)
		if s.GPUs.Measured > 0 {
			fmt.Fprintf(w, ", %d busy, %d idle, mean utilization %d%%", *s.GPUs.Busy, *s.GPUs.Idle, *s.GPUs.Utilization)
			if s.ReportingNodeCount+s.OffNodeCount < s.NodeCount {
				fmt.Fprint(w, " on the reporting nodes")
			}
			fmt.Fprintln(w)
		} else {
			fmt.Fprintln(w, ", utilization not measured")
		}
		writeAvailability(w, s)
	}
	if v.UnreachableNodes != "" {
		fmt.Fprintf(w, "No GPU readings from %s\n", v.UnreachableNodes)
	}
}

// writeAvailability says which GPUs a job can get now, and who uses GPUs outside Muster.
func writeAvailability(w io.Writer, s *v1.TelemetrySummary) {
	const maxListed = 5
	for i := range s.GPUTypes {
		fmt.Fprintf(w, "  %s\n", describeCount(&s.GPUTypes[i]))
	}
	for _, use := range s.OutsideUses[:min(len(s.OutsideUses), maxListed)] {
		fmt.Fprintln(w, english.Printable(fmt.Sprintf("%s on %s is %s", use.GPU, use.Node, describeOutsideUse(use.By))))
	}
	if more := len(s.OutsideUses) - maxListed; more > 0 {
		fmt.Fprintf(w, "%s used outside Muster; see --by gpu\n", english.Count(more, "more GPU"))
	}
}

// describeCount returns a phrase such as "h100: 7 free of 12, 5 out of service".
func describeCount(c *v1.GPUCount) string {
	text := fmt.Sprintf("%s: %s free of %s", typeName(c), formatGPUs(c.Free), formatGPUs(c.Total))
	for _, part := range []struct {
		count float64
		use   string
	}{{c.Allocated, "allocated"}, {c.Reserved, "reserved"}, {c.UsedOutside, "used outside Muster"}, {c.OutOfService, "out of service"}} {
		if part.count > 0 {
			text += ", " + formatGPUs(part.count) + " " + part.use
		}
	}
	return text
}

func typeName(c *v1.GPUCount) string { return english.Printable(cmp.Or(c.Type, c.GRES)) }

func formatGPUs(count float64) string { return strconv.FormatFloat(count, 'f', -1, 64) }

// freeCell returns a node's free GPUs by type, such as "h100:3,a100:0".
func freeCell(counts []v1.GPUCount) string {
	var parts []string
	for i := range counts {
		parts = append(parts, typeName(&counts[i])+":"+formatGPUs(counts[i].Free))
	}
	return cmp.Or(strings.Join(parts, ","), notMeasured)
}

func describeOutsideUse(by string) string {
	if by == "" {
		return "used outside Muster"
	}
	return "used outside Muster by " + by
}

// gpuColumns returns the headers of the cells that gpuCells returns.
func gpuColumns() []string { return []string{"BUSY", "IDLE", "UTIL", "GPU_MEM", "TEMP", "POWER"} }

func gpuCells(s *v1.TelemetryGPUSet) []string {
	return []string{
		formatNumber(s.Busy, ""),
		formatNumber(s.Idle, ""),
		formatNumber(s.Utilization, "%"),
		formatMemory(s.MemoryUsed, s.MemoryTotal),
		formatNumber(s.Celsius, "C"),
		formatNumber(s.Watts, "W"),
	}
}

func (v *Top) nodeTable() *section {
	hasGPUs := slices.ContainsFunc(v.Nodes, func(n v1.TelemetryNode) bool { return n.TotalGPUs > 0 })
	t := &section{noun: "node", keys: 1, header: []string{"NODE", "JOBS", "CPUS", "MEM"}}
	if hasGPUs {
		t.header = slices.Concat(t.header, []string{"GPUS", "FREE"}, gpuColumns())
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		row := []string{n.Name, fmt.Sprint(n.JobCount), formatCPUs(n.CPUsUsed, n.AllocatedCPUs), formatMemory(n.MemoryUsed, &n.Memory)}
		if hasGPUs {
			row = append(row, fmt.Sprintf("%d/%d", n.GPUs.Allocated, n.TotalGPUs), freeCell(n.GPUTypes))
			row = append(row, gpuCells(&n.GPUs)...)
		}
		t.rows = append(t.rows, row)
	}
	return t
}

func (v *Top) jobTable() *section {
	const maxNameLength = 16
	hasGPUs := slices.ContainsFunc(v.Jobs, func(j v1.TelemetryJob) bool { return j.GPUs.Allocated > 0 })
	t := &section{noun: "job", keys: 1, header: []string{"JOBID", "USER", "NAME", "NODES", "CPUS", "MEM"}}
	if hasGPUs {
		t.header = slices.Concat(t.header, []string{"GPUS"}, gpuColumns())
	}
	hasIdle := slices.ContainsFunc(v.Jobs, func(j v1.TelemetryJob) bool { return j.IdleGPUs != nil })
	if hasIdle {
		t.header = append(t.header, "IDLE_FOR")
	}
	for i := range v.Jobs {
		j := &v.Jobs[i]
		nodes := fmt.Sprint(j.NodeCount)
		if j.ReportingNodeCount > 0 && j.ReportingNodeCount < j.NodeCount {
			nodes = fmt.Sprintf("%d/%d", j.ReportingNodeCount, j.NodeCount)
		}
		row := []string{
			j.ID,
			english.Printable(j.User),
			fmt.Sprintf("%.*s", maxNameLength, english.Printable(j.Name)),
			nodes,
			formatCPUs(j.CPUsUsed, j.AllocatedCPUs),
			formatMemory(j.MemoryUsed, &j.Memory),
		}
		if hasGPUs {
			row = append(row, fmt.Sprint(j.GPUs.Allocated))
			row = append(row, gpuCells(&j.GPUs)...)
		}
		if hasIdle {
			row = append(row, formatIdleTime(j.IdleGPUs))
		}
		t.rows = append(t.rows, row)
	}
	t.insertActivity(len(t.header), func(row int) *v1.GPUActivity { return &v.Jobs[row].GPUs.Activity })
	return t
}

// formatIdleTime returns the time for which all of a job's idle GPUs have been idle, followed by the longest if that
// differs by a minute. idle may be nil.
func formatIdleTime(idle *v1.IdleGPUs) string {
	switch {
	case idle == nil:
		return "-"
	case idle.Longest-idle.Shortest >= 60:
		return idle.Shortest.Duration().String() + ".." + idle.Longest.Duration().String()
	}
	return idle.Shortest.Duration().String()
}

func (v *Top) gpuTable() *section {
	t := &section{noun: "GPU", keys: 2, header: []string{"NODE", "GPU", "JOBS", "UTIL", "GPU_MEM", "TEMP", "POWER", "STATUS"}}
	for i := range v.GPUs {
		g := &v.GPUs[i]
		var jobs []string
		for _, id := range g.JobIDs {
			jobs = append(jobs, fmt.Sprint(id))
		}
		t.rows = append(t.rows, []string{
			g.Node,
			english.Printable(g.Name),
			cmp.Or(strings.Join(jobs, ","), "-"),
			formatNumber(g.Utilization, "%"),
			formatMemory(g.MemoryUsed, g.MemoryTotal),
			formatNumber(g.Celsius, "C"),
			formatNumber(g.Watts, "W"),
			english.Printable(gpuStatus(g)),
		})
	}
	t.insertActivity(len(t.header)-1, func(row int) *v1.GPUActivity { return &v.GPUs[row].Activity })
	return t
}

func gpuStatus(g *v1.TelemetryGPU) string {
	isHeld := len(g.JobIDs) > 0
	switch {
	case g.Obstacle == api.GPUUsedOutside.String():
		return describeOutsideUse(g.Cause)
	case g.Obstacle == api.GPUOutOfService.String():
		status := strings.TrimSuffix("out of service: "+cmp.Or(g.Cause, g.Error), ": ")
		if isHeld && g.Error == "" { // a drain lets its job continue
			return gpuUse(g) + "; " + status
		}
		return status
	case g.Obstacle == api.GPUReserved.String() && !isHeld && g.Error == "":
		return "reserved"
	}
	return gpuUse(g)
}

func gpuUse(g *v1.TelemetryGPU) string {
	unused := g.Unused.Duration()
	switch {
	case g.Error != "":
		return g.Error
	case g.Utilization == nil:
		return notMeasured
	case *g.Utilization > 0:
		return "busy"
	case g.Idle:
		return "idle for " + unused.String()
	case unused > 0:
		return "unused for " + unused.String()
	}
	return "unused"
}

func formatNumber(value *uint64, unit string) string {
	if value == nil {
		return notMeasured
	}
	return strconv.FormatUint(*value, 10) + unit
}

func formatCPUs(used *float64, allocated uint32) string {
	if used == nil {
		return fmt.Sprintf("%s/%d", notMeasured, allocated)
	}
	return fmt.Sprintf("%.1f/%d", *used, allocated)
}

// formatMemory formats used and available memory, such as "512M/80G".
func formatMemory(used, total *v1.Bytes) string {
	if total == nil || *total == 0 {
		return formatSize(used)
	}
	return formatSize(used) + "/" + formatSize(total)
}

// formatSize formats a size in the largest unit, from MiB up, that leaves at least two digits.
func formatSize(bytes *v1.Bytes) string {
	if bytes == nil {
		return notMeasured
	}
	const units = "MGTP"
	size := float64(*bytes / v1.MiB)
	unit := 0
	for size >= 10_000 && unit < len(units)-1 {
		size /= 1024
		unit++
	}
	return fmt.Sprintf("%.0f%c", size, units[unit])
}
